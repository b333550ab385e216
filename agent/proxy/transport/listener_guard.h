// Keeps the agent from connecting one service's callers or checks to a listener in another service's port
// ranges. It queries the kernel each time, because such listeners come and go. Any thread.
#pragma once

#include "agent/proxy/snapshot/snapshot.h"
#include "base/result.h"
#include "net/address.h"

namespace mesh::proxy {

// Fails with Unavailable if one of the owners listens at `to`, or if the kernel cannot be queried.
// Call it before connecting, because a connection can use up a listener, as in FTP. Call it again before
// sending or reading, because the listener may have opened in between.
[[nodiscard]] Status check_listener_owner(const RangeOwners& owners, const ProcessRules& rules,
                                          net::Address to);

// The same for the authorizer of `service` on a loopback port. A port that an instance declares was checked
// when the entry was written.
[[nodiscard]] Status check_authorizer_owner(const ProxySnapshot& snapshot, std::string_view service,
                                            std::uint16_t port);

// Whether the instance declares this port of the host, and does not yield its listener to `owner`.
[[nodiscard]] bool keeps_port(const LocalInstance& instance, std::uint16_t port, std::string_view owner);

}  // namespace mesh::proxy
