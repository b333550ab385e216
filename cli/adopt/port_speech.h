// What is spoken at a port: as far as its number tells, and as far as the program itself tells when it is called.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/time.h"
#include "cli/adopt/sight.h"

namespace mesh::cli {

inline constexpr Duration kGreetingWait = milliseconds(300);  // programs that speak first do so at once
inline constexpr Duration kHttpWait = seconds(2);

// "PostgreSQL"; empty: the number is no protocol's.
[[nodiscard]] std::string_view protocol_of_port(std::uint16_t port);
// Where web servers and applications listen by habit, and nothing else that a request could harm.
[[nodiscard]] bool is_http_by_habit(std::uint16_t port);
// Whether collectors of logs, metrics or flows, or other common servers, use this UDP port above 1023.
[[nodiscard]] bool is_udp_by_habit(std::uint16_t port);
// Such as "DHCP, which uses broadcast"; empty: the mesh can carry what is customary on this UDP port.
[[nodiscard]] std::string_view unsupported_use_of_udp_port(std::uint16_t port);

// What can be read of a program's first words, in ASCII and cut; some are binary with a version in them. Never empty.
[[nodiscard]] std::string greeting_text(std::string_view said);

// Where HTTP is customary, connects once and records the application's greeting, or else its response to HEAD /. Other ports
// get no connection: many servers penalize a client that leaves without logging in. Blocks for the two times above at most.
void listen_to(SeenPort& port);

}  // namespace mesh::cli
