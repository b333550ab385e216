#include "agent/proxy/transport/shown_addresses.h"

#include <algorithm>

#include "base/clock.h"
#include "net/host/own_address.h"
#include "net/host/socket_owner.h"
#include "net/socket/namespace_sockets.h"

namespace mesh::proxy {
namespace {

constexpr Duration kHostAddressesAgeMax = seconds(1);

// The node's address, or another of this host if the client has the other family.
net::IpAddress server_address_for(const net::IpAddress& client, const net::IpAddress& node) {
  if (client.is_v4() == node.is_v4()) return node;
  for (const net::IpAddress& own : recent_host_addresses())
    if (own.is_v4() == client.is_v4() && !own.is_loopback() && !own.is_link_local()) return own;
  return node;
}

}  // namespace

// Listing them takes as long as several connections. After a failure, the previous list stays.
const std::vector<net::IpAddress>& recent_host_addresses() {
  thread_local std::vector<net::IpAddress> addresses;
  thread_local MonoTime expires{};
  const MonoTime now = mono_now();
  if (now < expires) return addresses;
  const auto assigned = net::assigned_addresses();
  if (!assigned.ok()) return addresses;
  expires = now + kHostAddressesAgeMax;
  addresses.clear();
  for (const net::AssignedAddress& one : *assigned) addresses.push_back(one.ip);
  std::ranges::sort(addresses);
  return addresses;
}

bool is_plausible_client(const net::IpAddress& ip) {
  return !ip.is_loopback() && !ip.is_any() && !ip.is_multicast() && !net::is_synthetic_client(ip);
}

bool is_host_address(const net::IpAddress& ip) {
  return ip.is_loopback() || ip.is_any() || std::ranges::binary_search(recent_host_addresses(), ip);
}

std::optional<net::ShownAddresses> shown_addresses(const ClientIpSetting& setting, const net::IpAddress& to,
                                                   const ClientIp& client) {
  // The last test finds a floating address that has just arrived.
  if (!setting.in_namespace && !is_host_address(to) && !net::is_own_address(to)) return std::nullopt;
  const bool of_host = client.origin == ClientIp::Origin::Host;
  const bool is_destination =
      client.origin == ClientIp::Origin::Remote && (client.ip == to || client.ip == setting.own_ip);
  net::ShownAddresses shown{.client = client.ip, .client_is_own = of_host};
  if (is_destination || (!of_host && is_host_address(client.ip))) shown.client = net::kUnknownClientV4;
  if (setting.at_any_address && to.is_loopback() && !setting.own_ip.is_loopback())
    shown.server = server_address_for(shown.client, setting.own_ip);
  return shown;
}

std::optional<net::ShownAddresses> shown_for_person(const ProxySnapshot& snapshot, const net::IpAddress& to) {
  const auto is_there = [&to](const ServiceBind& bind) { return bind.container_ip == to; };
  if (!net::is_namespace_alias(to) && !is_host_address(to) &&
      std::ranges::none_of(*snapshot.containers, is_there) && !net::is_own_address(to))
    return std::nullopt;
  return net::ShownAddresses{.client = net::kUnknownClientV4, .is_person = true};
}

Result<net::SocketFacts> find_local_listener(const net::Address& where) {
  thread_local Result<net::SocketOwner> kernel = net::SocketOwner::open();
  if (!kernel.ok()) kernel = net::SocketOwner::open();
  if (!kernel.ok()) return kernel.error();
  return kernel->listener_at(where);
}

bool has_ipv6_twin(std::uint16_t port) {
  const auto ipv6 = find_local_listener({net::ipv6_loopback(), port});
  if (!ipv6.ok()) return false;
  const auto ipv4 = find_local_listener({net::IpAddress::loopback(), port});
  return ipv4.ok() && ipv4->inode != ipv6->inode && ipv4->uid && ipv4->uid == ipv6->uid &&
         ipv4->cgroup_id == ipv6->cgroup_id;
}

}  // namespace mesh::proxy
