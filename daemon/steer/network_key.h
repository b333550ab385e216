// Keys of maps that say what holds for a network (LPM_TRIE): whom it is about, then its addresses. Values; any thread.
#pragma once

#include <array>
#include <compare>
#include <cstdint>

#include "net/ip_network.h"

namespace mesh::steer {

// The network that contains only this address.
[[nodiscard]] inline net::IpNetwork network_of_one(const net::IpAddress& ip) { return {ip, ip.is_v4() ? 32U : 128U}; }

struct NetworkKey {
  std::uint32_t bits = 32;  // that count: the owner's alone mean any address
  std::uint32_t owner = 0;  // a guarded port, or an egress policy
  std::array<std::uint8_t, 16> ip{};

  // What of the address does not count is zero: here keys are compared whole.
  static NetworkKey of(std::uint32_t owner, const net::IpNetwork& network);
  // IPv4 is stored as ::ffff:a.b.c.d, which an IPv6 network such as ::/0 contains. An entry with this longer key keeps
  // that network from matching IPv4 addresses.
  static NetworkKey all_ipv4(std::uint32_t owner) { return of(owner, {net::IpAddress(), 0}); }
  friend auto operator<=>(const NetworkKey&, const NetworkKey&) = default;
};

}  // namespace mesh::steer
