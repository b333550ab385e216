// What the kernel does about a TCP connection whose other host is silent, or whose process dies. Any thread.
#pragma once

#include "base/result.h"
#include "base/time.h"
#include "net/address.h"

namespace mesh::net {

struct TcpLimits {
  Duration user_timeout{};  // TCP_USER_TIMEOUT (RFC 5482): bytes may wait for an acknowledgement for so long; 0: the kernel's 15 minutes or so
  Duration keepalive{};     // silence until the first probe, and between probes; 0: 60 s
};

// For connections that are to outlive a loss of the network: a Stream is given up after ten probes in ten seconds, one with
// these limits after ten times `keepalive`, or, with a user timeout, when a probe has gone unanswered for that time (tcp(7)).
// A peer on a loopback address is left alone: its packets are not lost, but the timeout would also end it for reading slowly.
// One to three system calls.
void limit_tcp(int descriptor, const Endpoint& remote, const TcpLimits& limits);
// Undoes the settings that a later limit_tcp() would not replace.
void clear_tcp_limits(int descriptor);
// Limits the bytes that wait in the kernel before being sent (TCP_NOTSENT_LOWAT). Bytes in flight do not count.
void limit_unsent(int descriptor, int bytes);
// The rate that congestion control allows, in bytes per second; 0 if unknown.
[[nodiscard]] std::uint64_t send_rate(int descriptor);

// How the peer learns that the last descriptor of a socket was closed, which the death of the process does too.
enum class OnClose : std::uint8_t { End, Reset };
void set_on_close(int descriptor, OnClose what);

// The connection was reset or has timed out. For a socket that nobody reads or writes, which would tell.
[[nodiscard]] bool is_broken(int descriptor);
// The peer has acknowledged all that was written.
[[nodiscard]] bool is_delivered(int descriptor);

}  // namespace mesh::net
