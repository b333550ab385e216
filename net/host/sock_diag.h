// Lists the kernel's IP sockets through sock_diag(7). Any thread. Blocks only while the kernel tries to load
// a protocol's module.
#pragma once

#include <linux/inet_diag.h>

#include <cstdint>
#include <functional>
#include <string_view>

#include "base/os/fd.h"
#include "base/result.h"

namespace mesh::net {

// Receives an inet_diag_msg, followed by its attributes.
using OnDiagSocket = std::function<void(std::string_view)>;

// Visits each socket that matches. Skips responses to earlier requests on `netlink`, which have another
// sequence number. Errors: Unsupported if the kernel cannot list the protocol, or those of socket_error().
[[nodiscard]] Status dump_sockets(const UniqueFd& netlink, std::uint32_t sequence,
                                  const inet_diag_req_v2& query, const OnDiagSocket& visit);

// Reads one datagram of a dump, and returns whether the dump is complete. Pure.
[[nodiscard]] Result<bool> read_socket_dump(std::string_view part, std::uint8_t protocol,
                                            const OnDiagSocket& visit);

// A lookup fails with ENOENT both if there is no such socket and if the kernel lacks the protocol's module.
// Call this first, to get Unsupported in the second case. It asks the kernel at most every few seconds,
// because each request then runs modprobe, and never again once it has succeeded.
[[nodiscard]] Status check_diag_support(const UniqueFd& netlink, std::uint32_t sequence,
                                        std::uint8_t protocol);

}  // namespace mesh::net
