#include "daemon/startup.h"

#include <poll.h>

#include <utility>

#include "base/clock.h"
#include "base/telemetry/log.h"
#include "net/host/own_address.h"

namespace mesh::daemon {
namespace {

constexpr Duration kStartupPollInterval = milliseconds(10);

bool can_bind_to(const std::string& bind) {
  const auto ip = bind.empty() ? net::own_address() : net::IpAddress::parse(bind);
  return ip.ok() && net::is_own_address(*ip);
}

}  // namespace

void wait_for_address(const std::string& bind) {
  if (can_bind_to(bind)) return;
  LOG_INFO("waiting for a network address", {"bind", bind}, {"at_most", kAddressWaitMax});
  const MonoTime deadline = mono_now() + kAddressWaitMax;
  while (!can_bind_to(bind) && mono_now() < deadline)
    ::poll(nullptr, 0, static_cast<int>(to_millis(kStartupPollInterval)));
}

ReadinessGate::ReadinessGate(net::Loop& loop, Pending pending, UniqueFunction<void()> on_ready)
    : loop_(loop),
      pending_(std::move(pending)),
      on_ready_(std::move(on_ready)),
      deadline_(loop.now() + kReadyWaitMax),
      timer_(loop, [this] { poll(); }) {
  timer_.start_after(kStartupPollInterval);
}

void ReadinessGate::poll() {
  if (const std::string_view pending = pending_(); !pending.empty()) {
    if (loop_.now() < deadline_) return timer_.start_after(kStartupPollInterval);
    LOG_WARN("startup is incomplete; mesh names may not work yet", {"waiting_for", pending},
             {"try", "meshctl doctor"});
  }
  on_ready_();
}

}  // namespace mesh::daemon
