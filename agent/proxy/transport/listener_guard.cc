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
  thread_local const HostCgroups host;
  thread_local const CgroupMemory cgroups(host);
  for (const RangeOwner& owner : owners)
    if (has_port(owner) &&
        rules.may_match(owner.service, {.uid = socket->uid, .cgroup = socket->cgroup_id}, cgroups))
      return error(Code::Unavailable,
                   "the listener at {} belongs to another service; use a port of this service",
                   to.to_string());
  return {};
}

}  // namespace mesh::proxy
