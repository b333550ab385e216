#include "agent/proxy/transport/listener_guard.h"

#include <algorithm>

#include "agent/proxy/transport/shown_addresses.h"
#include "net/host/cgroup_tree.h"
#include "net/host/own_address.h"
#include "net/socket/namespace_sockets.h"

namespace mesh::proxy {
namespace {

class HostCgroups final : public CgroupNow {
 public:
  [[nodiscard]] Below is_below(std::uint64_t cgroup, const std::string& folder) const override {
    const auto below = net::cgroup_is_below(cgroup, folder, kCgroupWalkMax);
    if (!below) return Below::Unknown;
    return *below ? Below::Yes : Below::No;
  }
};

bool owns_listener(const RangeOwner& owner, const ProcessRules& rules, const CallerFacts& listener) {
  thread_local const HostCgroups host;
  thread_local const CgroupMemory cgroups(host);
  const bool unresolved =
      owner.reserved && std::ranges::count(rules.rules(), owner.service, &ProcessRule::service) == 0;
  if (!unresolved && !rules.may_match(owner.service, listener, cgroups)) return false;
  const ProcessRules::Match best = rules.match(listener, cgroups);
  return best.service == nullptr || *best.service != owner.except || best.rival != nullptr ||
         best.unsure != nullptr;
}

}  // namespace

Status check_listener_owner(const RangeOwners& owners, const ProcessRules& rules, net::Address to) {
  const auto has_port = [&to](const RangeOwner& owner) { return owner.ports.holds(to.port); };
  if (std::ranges::none_of(owners, has_port) || net::is_namespace_alias(to.ip)) return {};
  if (to.ip.is_any()) to.ip = to.ip.is_v4() ? net::IpAddress::loopback() : net::ipv6_loopback();
  const auto socket = find_local_listener(to);
  if (!socket.ok() && socket.error().code == Code::NotFound) return {};
  // The kernel also names a wildcard listener for an address of another host.
  if (!is_host_address(to.ip) && !net::is_own_address(to.ip)) return {};
  if (!socket.ok())
    return error(Code::Unavailable, "cannot identify the listener at {}: {}", to.to_string(),
                 socket.error().message);
  for (const RangeOwner& owner : owners)
    if (has_port(owner) && owns_listener(owner, rules, {.uid = socket->uid, .cgroup = socket->cgroup_id}))
      return error(Code::Unavailable,
                   "the listener at {} belongs to another service; use a port of this service",
                   to.to_string());
  return {};
}

Status check_authorizer_owner(const ProxySnapshot& snapshot, std::string_view service, std::uint16_t port) {
  for (const RangeOwner& owner : *snapshot.range_owners) {
    if (owner.service == service || !owner.ports.holds(port)) continue;
    Status allowed = check_listener_owner({owner}, *snapshot.processes, {net::IpAddress::loopback(), port});
    const auto declares = [&](const auto& entry) { return keeps_port(entry.second, port, owner.service); };
    if (!allowed.ok() && std::ranges::none_of(*snapshot.instances, declares)) return allowed;
  }
  return {};
}

bool keeps_port(const LocalInstance& instance, std::uint16_t port, std::string_view owner) {
  for (const RangeOwner& other : instance.yields_to)
    if (other.service == owner && other.ports.holds(port)) return false;
  return std::ranges::any_of(instance.dial, [port](const auto& entry) {
    const net::Endpoint& at = entry.second;
    return !at.is_unix() && at.address().port == port && is_host_address(at.address().ip) &&
           !net::is_namespace_alias(at.address().ip);
  });
}

}  // namespace mesh::proxy
