#include "cli/interfaces.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cerrno>
#include <map>
#include <memory>
#include <span>

#include "base/os/file.h"
#include "net/host/own_address.h"

namespace mesh::cli {
namespace {

std::span<const std::byte> ip_bytes_of(const sockaddr* address, int family) {
  if (family == AF_INET)
    return std::as_bytes(std::span(&reinterpret_cast<const sockaddr_in*>(address)->sin_addr, 1));
  return std::as_bytes(std::span(&reinterpret_cast<const sockaddr_in6*>(address)->sin6_addr, 1));
}

}  // namespace

Result<std::vector<model::InterfaceAddress>> interface_addresses() {
  ifaddrs* first = nullptr;
  if (getifaddrs(&first) != 0) return io_error("while listing the network interfaces", errno);
  const std::unique_ptr<ifaddrs, void (*)(ifaddrs*)> owner(first, freeifaddrs);
  const auto routed = net::own_address();
  std::string default_interface;
  std::multimap<unsigned, model::InterfaceAddress> by_index;
  for (const ifaddrs* entry = first; entry != nullptr; entry = entry->ifa_next) {
    const int family = entry->ifa_addr == nullptr ? AF_UNSPEC : entry->ifa_addr->sa_family;
    if ((family != AF_INET && family != AF_INET6) || entry->ifa_netmask == nullptr) continue;
    std::array<char, INET6_ADDRSTRLEN> text{};
    inet_ntop(family, ip_bytes_of(entry->ifa_addr, family).data(), text.data(), INET6_ADDRSTRLEN);
    const std::string label = entry->ifa_name;  // eth0:1 for an alias
    model::InterfaceAddress one{
        .name = label.substr(0, label.find(':')), .address = text.data(), .flags = entry->ifa_flags};
    for (const std::byte byte : ip_bytes_of(entry->ifa_netmask, family))
      one.prefix_bits += static_cast<unsigned>(std::popcount(std::to_integer<unsigned>(byte)));
    if (routed.ok() && routed->to_string() == one.address) default_interface = one.name;
    by_index.emplace(if_nametoindex(one.name.c_str()), one);
  }
  std::vector<model::InterfaceAddress> all;
  for (auto& [index, one] : by_index) {
    one.has_default_route = one.name == default_interface;
    all.push_back(std::move(one));
  }
  return all;
}

}  // namespace mesh::cli
