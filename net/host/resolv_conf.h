// What a resolv.conf(5) says about servers. Pure; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/strong.h"
#include "net/address.h"

namespace mesh::net {

inline constexpr const char* kResolvConf = "/etc/resolv.conf";
inline constexpr ByteCount kResolvConfBytesMax{64 * 1024};
inline constexpr std::uint16_t kDnsPort = 53;  // the only one that such a file can mean

// The nameservers, in their order, as they are written.
[[nodiscard]] std::vector<std::string> nameservers_of(std::string_view resolv_conf);

// Whether 127.128.0.53 is among them.
[[nodiscard]] bool lists_agent(std::string_view resolv_conf);

// Whom an agent that stands there, as 127.128.0.53, may ask about names that are not its own: the other servers. None if it
// does not stand there. Servers on loopback are left out: a resolver of this host may well ask the agent itself.
[[nodiscard]] std::vector<Address> recursors_of(std::string_view resolv_conf);

// The servers that a program on the host would query, including those on loopback, except the agent's 127.128.0.53.
[[nodiscard]] std::vector<Address> host_resolvers_of(std::string_view resolv_conf);

}  // namespace mesh::net
