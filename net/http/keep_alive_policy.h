// Decides how long connections to one HTTP/1.1 server may stay idle, and which requests may then use them.
// It does no I/O. keep_alive.h shares it between threads.
//
// Timeout: the server may close an idle connection at any moment, and a request that crosses the close is
// lost. One that cannot be repeated stays within half of an idle time that the server is known to allow.
//
// Capacity: a server may tie a worker to each connection, so an idle one can starve clients that we cannot
// see. The capacity is the largest number of our connections that were open together, each after a response.
// A connection is *kept* if it outlasts the pool's idle time. Kept ones take at most half of the capacity,
// and never its last slot.
//
// With no connection open, the server could be replaced unnoticed, so both must then be proved again.
#pragma once

#include <cstddef>
#include <string_view>

#include "base/time.h"

namespace mesh::net {

inline constexpr Duration kKeptIdleTimeMax = seconds(60);
// An older connection is not reused after a pause, so that requests leave a process that was replaced.
inline constexpr Duration kKeptAgeMax = seconds(60);
inline constexpr std::size_t kKeepCapacityMin = 3;
// A new connection that has no response after this time may be waiting for a worker.
inline constexpr Duration kStallTimeWithinCapacity = milliseconds(250);
inline constexpr Duration kStallTimeBeyondCapacity = milliseconds(25);
// An idle connection closes after this time if another one may be waiting for its worker.
inline constexpr Duration kYieldTime = milliseconds(50);

// The timeout in the value of a Keep-Alive header (RFC 2068 section 19.7.1.1), or zero.
[[nodiscard]] Duration parse_keep_alive_timeout(std::string_view value);

class KeepAlivePolicy {
 public:
  // Returns how long its first response may take before it has stalled. Zero: there is no limit.
  [[nodiscard]] Duration on_dial();
  void on_first_response(MonoTime now);
  // Ends each on_dial(). served: the connection has had a response.
  void on_gone(bool served);
  // Follows on_gone(), unless the pool itself chose to close the connection.
  void on_lost(MonoTime now);
  // After a new connection has failed or stalled, or an upgrade, which may occupy a worker uncounted.
  void forget_capacity() { capacity_ = 0; }

  [[nodiscard]] bool has_room() const;
  // If true, call on_unkept() when the connection is used or closed. Without room, it displaces an older
  // one through surplus(), or a pool that is no longer used would hold the slot.
  [[nodiscard]] bool try_keep();
  void on_unkept() { --kept_; }
  // How many kept connections must be closed.
  [[nodiscard]] std::size_t surplus() const;
  [[nodiscard]] std::size_t capacity() const { return capacity_; }

  // The timeout in a connection's latest response; zero if it had none.
  void on_announced(Duration timeout);
  void on_survived(MonoTime idle_since, MonoTime now);
  void on_idle_close(Duration idle, MonoTime now);
  // Replaces the pool's idle time, if that is longer, for a connection that becomes idle now.
  [[nodiscard]] Duration idle_time_max() const;
  // For a request that cannot be repeated.
  [[nodiscard]] Duration safe_idle_time() const;
  // Whether a connection that stays unused could raise safe_idle_time().
  [[nodiscard]] bool needs_witness() const;
  // When to call on_survived() for a kept connection: on a whole second. kNever: close it now.
  [[nodiscard]] MonoTime next_check(MonoTime idle_since, MonoTime now) const;

 private:
  std::size_t open_ = 0;  // including dials
  std::size_t served_ = 0;
  std::size_t kept_ = 0;
  std::size_t capacity_ = 0;
  MonoTime confirmed_at_{};  // until then, the capacity may include a connection that is already closed

  Duration survived_{};
  Duration announced_{};
  Duration timeout_{};    // announced, or the idle time at the latest close
  bool regular_ = false;  // timeout_ is announced, or was seen twice
  MonoTime lowered_at_{};
};

}  // namespace mesh::net
