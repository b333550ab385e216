#include "net/host/own_address.h"

#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <string_view>

#include "base/os/fd.h"
#include "net/socket/sockets.h"

namespace mesh::net {

// Connecting a datagram socket makes the kernel choose a route and a source address, without a packet.
Result<IpAddress> source_towards(const IpAddress& ip) {
  const SocketName to = to_socket_name(Endpoint(ip, 9));
  const UniqueFd probe(socket(to.get()->sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  if (!probe || connect(probe.get(), to.get(), to.size) != 0)
    return error(Code::NotFound, "there is no route to {}", ip.to_string());
  return local_endpoint(probe.get()).address().ip;
}

Result<IpAddress> own_address() {
  // Set aside for documentation (RFC 5737, RFC 3849): reached by the default route alone.
  for (const std::string_view address : {"192.0.2.1", "2001:db8::1"})
    if (auto source = source_towards(*IpAddress::parse(address)); source.ok()) return source;
  return error(Code::NotFound, "there is no default route");
}

IpAddress ipv6_loopback() { return IpAddress::parse("::1").value(); }

// The way to an address of its own begins there.
bool is_own_address(const IpAddress& ip) {
  if (ip.is_loopback() || ip.is_any()) return true;
  const auto source = source_towards(ip);
  return source.ok() && *source == ip;
}

Result<std::vector<AssignedAddress>> assigned_addresses() {
  ifaddrs* list = nullptr;
  if (getifaddrs(&list) != 0) return io_error("listing the host's addresses", errno);
  std::vector<AssignedAddress> all;
  for (const ifaddrs* entry = list; entry != nullptr; entry = entry->ifa_next) {
    const int family = entry->ifa_addr == nullptr ? AF_UNSPEC : entry->ifa_addr->sa_family;
    if (family != AF_INET && family != AF_INET6) continue;
    const socklen_t size = family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6);
    all.push_back({from_socket_name(entry->ifa_addr, size).address().ip, entry->ifa_name, (entry->ifa_flags & IFF_LOOPBACK) != 0});
  }
  freeifaddrs(list);
  return all;
}

bool is_assigned(const IpAddress& ip) {
  if (is_own_address(ip)) return true;
  const auto all = assigned_addresses();
  return !all.ok() || std::ranges::count(*all, ip, &AssignedAddress::ip) != 0;
}

}  // namespace mesh::net
