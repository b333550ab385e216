#include "daemon/address_watch.h"

#include <fcntl.h>

#include <algorithm>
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

bool is_assigned_text(const std::string& address) {
  const auto ip = net::IpAddress::parse(address);
  return ip.ok() && net::is_assigned(*ip);
}

// A template without a result leaves only a warning, which starts with its key.
std::map<std::string_view, std::string> second_addresses(const model::Config& config) {
  std::map<std::string_view, std::string> found;
  const auto add = [&](std::string_view key, const std::string& address) {
    const auto is_unresolved = [key](const std::string& warning) { return warning.starts_with(key); };
    if (!address.empty() || std::ranges::any_of(config.without_effect, is_unresolved)) found[key] = address;
  };
  add("advertise_ipv4", config.node_addresses.ipv4);
  add("advertise_ipv6", config.node_addresses.ipv6);
  return found;
}

}  // namespace

AddressWatch::AddressWatch(net::Loop& loop, const model::Config& configured, const model::Config& completed,
                           ReadConfig read_config, OnChange on_change)
    : current_(net::IpAddress::parse(completed.bind).value()),
      servers_(route_servers(configured)),
      templates_(configured.node_addresses.templates),
      fixed_(!configured.bind.empty()),
      second_(second_addresses(configured)),
      read_config_(std::move(read_config)),
      on_change_(std::move(on_change)),
      timer_(loop, [this] { poll(); }) {
  if (const auto ip = net::IpAddress::parse(configured.advertise); ip.ok() && !ip->is_any()) {
    (net::is_assigned(*ip) ? advertised_ : awaited_) = *ip;
  }
  // A new bind address is no use while other hosts are still sent to the old one.
  if (follows_route() || templates_ != model::Config::AddressTemplates() || !second_.empty())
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
  candidate_ = find_change();
  if (!candidate_ || candidate_ != previous) return;
  timer_.start_after(kAddressRetryInterval);
  on_change_(*candidate_);
}

std::optional<AddressChange> AddressWatch::find_change() {
  auto next = template_replacement();
  if (!next && follows_route()) next = replacement();
  if (next) return AddressChange{current_.to_string(), next->to_string()};
  return second_.empty() || lost_address() ? std::nullopt : second_address_change();
}

// A literal address may be behind NAT, so only the configuration can tell whether a missing one is outdated.
std::optional<AddressChange> AddressWatch::second_address_change() {
  if (std::ranges::all_of(second_, [](const auto& entry) { return is_assigned_text(entry.second); })) {
    settled_.clear();
    return std::nullopt;
  }
  const auto assigned = net::assigned_addresses();
  if (!assigned.ok()) return std::nullopt;
  std::vector<net::IpAddress> addresses;
  for (const net::AssignedAddress& one : *assigned)
    if (!one.ip.is_link_local()) addresses.push_back(one.ip);  // those come and go with each container
  if (addresses == settled_) return std::nullopt;
  const auto config = read_config_();
  if (!config.ok()) {
    timer_.start_after(kAddressRetryInterval);
    return std::nullopt;
  }
  for (const auto& [key, next] : second_addresses(*config)) {
    const auto used = second_.find(key);
    if (used == second_.end() || used->second == next || is_assigned_text(used->second)) continue;
    if (next.empty() || is_assigned_text(next)) return AddressChange{used->second, next};
  }
  settled_ = std::move(addresses);
  return std::nullopt;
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
