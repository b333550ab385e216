#include "daemon/address_watch.h"

#include <fcntl.h>

#include <utility>

#include "base/os/fd.h"
#include "daemon/host_config.h"
#include "net/host/own_address.h"

namespace mesh::daemon {

AddressWatch::AddressWatch(net::Loop& loop, const model::Config& configured, const model::Config& completed,
                           OnChange on_change)
    : current_(net::IpAddress::parse(completed.bind).value()),
      servers_(route_servers(configured)),
      fixed_(!configured.bind.empty()),
      on_change_(std::move(on_change)),
      timer_(loop, [this] { poll(); }) {
  if (const auto ip = net::IpAddress::parse(configured.advertise); ip.ok() && !ip->is_any()) {
    (net::is_assigned(*ip) ? advertised_ : awaited_) = *ip;
  }
  // A new bind address is no use while other hosts are still sent to the old one.
  if (!fixed_ && advertised_ != current_) timer_.start_after(kAddressPollInterval);
}

std::optional<agent::LostAddressFact> AddressWatch::lost_address() const {
  if (advertised_ && !net::is_assigned(*advertised_))
    return agent::LostAddressFact{advertised_->to_string(), "advertise"};
  if (net::is_assigned(current_)) return std::nullopt;
  return agent::LostAddressFact{current_.to_string(), fixed_ ? "bind" : ""};
}

void AddressWatch::poll() {
  timer_.start_after(kAddressPollInterval);
  const auto previous = std::exchange(candidate_, std::nullopt);
  // At the descriptor limit, every address appears to be assigned.
  if (!UniqueFd(::open("/", O_PATH | O_CLOEXEC))) return;
  candidate_ = replacement();
  if (!candidate_ || candidate_ != previous) return;
  timer_.start_after(kAddressRetryInterval);
  on_change_(*candidate_);
}

std::optional<net::IpAddress> AddressWatch::replacement() const {
  if (awaited_ && net::is_assigned(*awaited_)) return awaited_;
  const bool assigned = net::is_assigned(current_);
  if (assigned && servers_.empty()) return std::nullopt;
  auto next = net::own_address();
  if (!servers_.empty()) {
    // The servers' network may have come up after the daemon fell back to the default route. While that
    // network is down, the default route is no replacement.
    const auto source = other_source_towards(servers_, next);
    if (assigned) return next.ok() && *next == current_ ? source : std::nullopt;
    if (!source) return std::nullopt;
    next = *source;
  }
  // Staying in the address family rides out a lapsed DHCP lease on a dual-stack host.
  if (!next.ok() || next->is_v4() != current_.is_v4() || next->is_any() || next->is_loopback())
    return std::nullopt;
  constexpr std::uint32_t kLinkLocalPrefix = 0xa9fe;  // 169.254.0.0/16, self-assigned when DHCP fails
  if (*next == current_ || (next->is_v4() && next->v4_value() >> 16U == kLinkLocalPrefix))
    return std::nullopt;
  return *next;
}

}  // namespace mesh::daemon
