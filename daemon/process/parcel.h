// What a process leaves to its successor, as one descriptor that a service manager can keep between the two: bound sockets and
// open connections with their state. Any thread.
//
// It is a unix socket with everything still in its queue: the kernel holds the descriptors for as long as somebody holds the
// socket. First comes the list (Manifest) in a file of the kernel's memory, then the bound sockets, then two sockets a connection, or one of HTTP.
#pragma once

#include <optional>
#include <vector>

#include "agent/proxy/listeners/handed_connection.h"
#include "agent/proxy/udp/handed_udp.h"
#include "base/os/fd.h"
#include "base/result.h"

namespace mesh::daemon {

struct Parcel {
  std::vector<UniqueFd> sockets;  // net/socket/kept_sockets.h
  std::vector<proxy::HandedConnection> connections;
  std::optional<proxy::HandedUdp> udp{};
};

// Errors: Io, also when the kernel does not take so many descriptors (some 140,000).
[[nodiscard]] Result<UniqueFd> pack(Parcel parcel);
// Errors: Io, Corrupt, Unsupported: something else, or not whole. Its sockets are closed then.
[[nodiscard]] Result<Parcel> unpack(UniqueFd parcel);

}  // namespace mesh::daemon
