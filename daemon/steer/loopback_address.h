// Mesh addresses are IPv4. With AI_ADDRCONFIG, glibc's getaddrinfo() omits IPv4 results unless the host has
// an IPv4 address other than 127.0.0.1, so an IPv6-only host gets 127.128.0.0/32 on lo. AAAA records with
// IPv4-mapped addresses would not do: glibc discards those under its default flags.
//
// Requires CAP_NET_ADMIN. Any thread.
#pragma once

#include "base/result.h"

namespace mesh::steer {

// Adds the address if the host is IPv6-only, and removes it otherwise.
[[nodiscard]] Status update_loopback_address();
[[nodiscard]] Status remove_loopback_address();

}  // namespace mesh::steer
