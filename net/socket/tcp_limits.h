// What the kernel does about a TCP connection whose other host is silent, or whose process dies. Any thread.
#pragma once

#include "base/result.h"
#include "base/time.h"
#include "net/address.h"

namespace mesh::net {

// The process's `silence_timeout` (base/silence.h). Sockets that are already open keep their keepalive times.
void set_silence_timeout(Duration timeout);
[[nodiscard]] Duration silence_timeout();
// The idle time before the first probe to another host.
[[nodiscard]] Duration keepalive_idle_time();

// The options of every Stream: no delay, and keepalive probes. A host that ignores them for silence_timeout() is lost. `address`
// is the peer's, or that of a listener, whose connections inherit the options. For `buffer_bytes`, see Loop::limit_socket_buffers().
void set_stream_options(int descriptor, const Endpoint& address, int buffer_bytes);
// Updates the buffer limit of a connection from an older process. Its owner knows which timeouts apply: see clear_tcp_limits().
void renew_stream_options(int descriptor, const Endpoint& remote, int buffer_bytes);

// A service's own timeouts.
struct TcpLimits {
  Duration user_timeout{};  // TCP_USER_TIMEOUT (RFC 5482): bytes may wait for an acknowledgement for so long; 0: see silence_watch.h
  Duration keepalive{};     // silence until the first probe, and between probes; 0: as set_stream_options() has it
};

// With these limits a connection is given up after ten times `keepalive`, or, with a user timeout, when a probe has gone unanswered
// for that time (tcp(7)). A peer on a loopback address is left alone: its packets are not lost, but the timeout would also end it
// for reading slowly. No system call without limits.
void limit_tcp(int descriptor, const Endpoint& remote, const TcpLimits& limits);
// Undoes limit_tcp(), and applies the current silence_timeout().
void clear_tcp_limits(int descriptor, const Endpoint& remote);
// Whether limit_tcp() was applied, judged from the socket's options. For a connection from a release that does not report it.
[[nodiscard]] bool seems_limited(int descriptor, const Endpoint& remote);
// Integer options of IPPROTO_TCP. An option that the kernel lacks reads as 0, and setting it has no effect.
[[nodiscard]] int tcp_option(int descriptor, int option);
void set_tcp_option(int descriptor, int option, std::int64_t value);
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
