#include "daemon/address_watch.h"

#include <fcntl.h>

#include <utility>

#include "base/os/fd.h"
#include "cli/interfaces.h"
#include "daemon/host_config.h"
#include "net/host/own_address.h"

namespace mesh::daemon {
namespace {

// Staying in the address family rides out a lapsed DHCP lease on a dual-stack host, as does ignoring the
// link-local address that a host assigns itself then.
bool may_replace(const net::IpAddress& lost, const net::IpAddress& next) {
  if (next == lost || next.is_v4() != lost.is_v4()) return false;
  return !next.is_any() && !next.is_loopback() && !next.is_link_local();
}

std::optional<net::IpAddress> evaluate_again(const std::string& text, const net::IpAddress& lost) {
  if (text.empty()) return std::nullopt;
  const auto interfaces = cli::interface_addresses();
  const auto expanded =
      interfaces.ok() ? model::expand_address_template(text, *interfaces) : interfaces.error();
  const auto words = model::split_addresses(expanded.ok() ? *expanded : "");
  const auto next = net::IpAddress::parse(words.size() == 1 ? words.front() : "");
  return next.ok() && may_replace(lost, *next) ? std::optional(*next) : std::nullopt;
}

}  // namespace

AddressWatch::AddressWatch(net::Loop& loop, const model::Config& configured, const model::Config& completed,
                           OnChange on_change)
    : current_(net::IpAddress::parse(completed.bind).value()),
      servers_(route_servers(configured)),
      templates_(configured.node_addresses.templates),
      fixed_(!configured.bind.empty()),
      on_change_(std::move(on_change)),
      timer_(loop, [this] { poll(); }) {
  if (const auto ip = net::IpAddress::parse(configured.advertise); ip.ok() && !ip->is_any()) {
    (net::is_assigned(*ip) ? advertised_ : awaited_) = *ip;
  }
  // A new bind address is no use while other hosts are still sent to the old one.
  if (follows_route() || templates_ != model::Config::AddressTemplates())
    timer_.start_after(kAddressPollInterval);
}

std::optional<agent::LostAddressFact> AddressWatch::lost_address() const {
  if (advertised_ && !net::is_assigned(*advertised_))
    return agent::LostAddressFact{advertised_->to_string(), templates_.advertise.empty() ? "advertise" : ""};
  if (net::is_assigned(current_)) return std::nullopt;
  return agent::LostAddressFact{current_.to_string(), fixed_ && templates_.bind.empty() ? "bind" : ""};
}

void AddressWatch::poll() {
  timer_.start_after(kAddressPollInterval);
  const auto previous = std::exchange(candidate_, std::nullopt);
  // At the descriptor limit, every address appears to be assigned.
  if (!UniqueFd(::open("/", O_PATH | O_CLOEXEC))) return;
  candidate_ = template_replacement();
  if (!candidate_ && follows_route()) candidate_ = replacement();
  if (!candidate_ || candidate_ != previous) return;
  timer_.start_after(kAddressRetryInterval);
  on_change_(*candidate_);
}

// A restart helps only if every lost address has a replacement.
std::optional<net::IpAddress> AddressWatch::template_replacement() const {
  std::optional<net::IpAddress> next;
  if (advertised_ && !net::is_assigned(*advertised_)) {
    next = evaluate_again(templates_.advertise, *advertised_);
    if (!next) return std::nullopt;
  }
  return fixed_ && !net::is_assigned(current_) ? evaluate_again(templates_.bind, current_) : next;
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
  if (!next.ok() || !may_replace(current_, *next)) return std::nullopt;
  return *next;
}

}  // namespace mesh::daemon
