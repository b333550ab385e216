// The address by which other hosts most likely reach this one. Any thread; does not block and sends nothing.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "net/address.h"

namespace mesh::net {

// The source address of this host's packets to `ip`. NotFound: there is no route.
[[nodiscard]] Result<IpAddress> source_towards(const IpAddress& ip);

// The source address of the default route, IPv4 before IPv6. NotFound: there is no default route.
[[nodiscard]] Result<IpAddress> own_address();

[[nodiscard]] IpAddress ipv6_loopback();  // ::1

// One of this host's addresses.
[[nodiscard]] bool is_own_address(const IpAddress& ip);

struct AssignedAddress {
  IpAddress ip;
  std::string interface;
  bool on_loopback_interface = false;
};
// The addresses of all interfaces, including those that are down. Errors: Io.
[[nodiscard]] Result<std::vector<AssignedAddress>> assigned_addresses();

// Whether an interface has this address, even a secondary one or on a link that is down. True if that is unknown.
[[nodiscard]] bool is_assigned(const IpAddress& ip);

}  // namespace mesh::net
