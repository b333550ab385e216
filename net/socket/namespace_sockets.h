// Connections inside other network namespaces, without the privilege to enter them.
//
// A privileged process keeps a queue filled with unconnected TCP sockets that it created in the namespace.
// A socket connects to the address to which it is bound, or else to 127.0.0.1.
// Each namespace has an alias in the IPv6 discard prefix (RFC 6666), and StreamConnect takes a socket from
// the queue when it connects to an alias. The table of queues is process-wide; any thread.
#pragma once

#include <map>
#include <memory>
#include <string_view>

#include "base/os/fd.h"
#include "base/result.h"
#include "net/address.h"

namespace mesh::net {

using SharedFd = std::shared_ptr<const UniqueFd>;

// The same key gives the same alias in every process.
[[nodiscard]] IpAddress namespace_alias(std::string_view key);
[[nodiscard]] bool is_namespace_alias(const IpAddress& ip);

// Replaces the table. A queue is a SOCK_SEQPACKET socket with one byte and one descriptor per packet. Any
// packet in the other direction requests a refill.
void set_namespace_queues(std::map<IpAddress, SharedFd> queues);

// Never blocks. Errors: NotFound (unknown alias), Unavailable (the queue is empty; retry).
[[nodiscard]] Result<UniqueFd> take_namespace_socket(const IpAddress& alias);

}  // namespace mesh::net
