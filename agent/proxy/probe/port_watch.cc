#include "agent/proxy/probe/port_watch.h"

#include <set>

#include "agent/proxy/transport/shown_addresses.h"
#include "agent/proxy/worker_context.h"
#include "net/host/own_address.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

bool is_on_this_host(const net::Endpoint& address) {
  return address.is_unix() || is_host_address(address.address().ip);
}

// At any address where a call would find it.
bool shows_listener(const ProxySnapshot& snapshot, const LocalInstance& instance, const net::Endpoint& dial) {
  if (dial.is_unix() || !is_on_this_host(dial)) return false;
  const net::Address& at = dial.address();
  if (find_local_listener(at).ok()) return true;
  if (!at.ip.is_loopback()) return false;
  if (!instance.ranges.empty() && find_local_listener({instance.ranges_ip, at.port}).ok()) return true;
  return snapshot.processes->accepts_ipv6_loopback(instance.id, at.port) &&
         find_local_listener({net::ipv6_loopback(), at.port}).ok();
}

}  // namespace

class PortPoll {
 public:
  PortPoll(WorkerContext& worker, std::string instance, std::string port)
      : worker_(worker),
        instance_(std::move(instance)),
        port_(std::move(port)),
        timer_(worker.loop(), [this] { poll(); }) {}

  void add(PortWatch& watch) {
    watches_.insert(&watch);
    if (dial_ == nullptr && timer_.deadline() == kNever) timer_.start_after({});
  }
  void remove(PortWatch& watch) { watches_.erase(&watch); }

 private:
  void poll() {
    const ProxySnapshot& snapshot = *worker_.snapshot();
    const LocalInstance* instance = find_instance(snapshot, instance_);
    const net::Endpoint* address = instance == nullptr ? nullptr : find_dial(*instance, port_);
    if (address == nullptr) return publish(ReasonCode::PortUnknown);
    if (shows_listener(snapshot, *instance, *address)) return publish(ReasonCode::Connected);
    const Duration interval = is_on_this_host(*address) ? kPortPollInterval : kExternalPortPollInterval;
    auto done = [this, interval](const Result<std::unique_ptr<net::ByteStream>>& dialed) {
      const ReasonCode result = dialed.ok() ? ReasonCode::Connected : dial_reason(dialed.error());
      if (result == ReasonCode::ConnectRefused) timer_.start_after(interval);
      publish(result);
      dial_.reset();
    };
    dial_ = std::make_unique<ProgramDial>(worker_, *instance, *address,
                                          worker_.loop().now() + kPortStatusInterval, std::move(done));
  }

  void publish(ReasonCode result) const {
    for (PortWatch* watch : watches_) watch->on_polled(result);
  }

  WorkerContext& worker_;
  const std::string instance_;
  const std::string port_;
  std::set<PortWatch*> watches_;
  std::unique_ptr<ProgramDial> dial_;
  net::Timer timer_;
};

PortWatch::PortWatch(WorkerContext& worker, PortPolls& polls, ApplicationCheck::Options options,
                     OnStatus on_status)
    : worker_(worker),
      options_(std::move(options)),
      on_status_(std::move(on_status)),
      timer_(worker.loop(), [this] { report(); }) {
  const LocalInstance* instance = find_instance(*worker.snapshot(), options_.instance, options_.service);
  if (instance == nullptr || !authorize().connect) {
    timer_.start_after({});
    return;
  }
  std::erase_if(polls, [](const auto& entry) { return entry.second.expired(); });
  std::weak_ptr<PortPoll>& shared = polls[{instance->id, options_.port}];
  poll_ = shared.expired() ? std::make_shared<PortPoll>(worker, instance->id, options_.port) : shared.lock();
  shared = poll_;
  poll_->add(*this);
}

PortWatch::~PortWatch() {
  if (poll_ != nullptr) poll_->remove(*this);
}

ProbePermission PortWatch::authorize() const {
  const ProxySnapshot& snapshot = *worker_.snapshot();
  const LocalInstance* instance = find_instance(snapshot, options_.instance, options_.service);
  const auto protocol = instance == nullptr ? model::Protocol::Tcp : protocol_of(*instance, options_.port);
  return authorize_probe(snapshot, options_.source, options_.service, protocol);
}

// The report is deferred, so that no watch is destroyed while the poll visits them.
void PortWatch::on_polled(ReasonCode result) {
  if (std::exchange(result_, result) != result) timer_.start_after({});
}

void PortWatch::report() {
  PrefaceStatus status;
  status.probe_aware = true;
  if (const ProbePermission permission = authorize(); permission.connect) {
    status.probe = ApplicationReport();
    status.probe->reason = static_cast<std::uint32_t>(result_);
    status.watching = result_ == ReasonCode::ConnectRefused;
  } else {
    status.reason = static_cast<std::uint32_t>(permission.decision.reason);
    status.text = "denied by the destination's policy";
    status.rule = permission.decision.rule;
  }
  if (status.watching)
    timer_.start_after(kPortStatusInterval);
  else if (poll_ != nullptr)
    std::exchange(poll_, nullptr)->remove(*this);
  on_status_(std::move(status));
}

}  // namespace mesh::proxy
