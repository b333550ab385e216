// Decides when an idle connection may enter the fast path. Entering and leaving cost about as much as a few
// requests save, so a connection that keeps leaving tries less and less often. The class does no I/O.
#pragma once

#include <algorithm>
#include <cstddef>

#include "base/time.h"

namespace mesh::net {

class FastPathPolicy {
 public:
  static constexpr Duration kPauseMin = seconds(1);
  static constexpr Duration kPauseMax = seconds(256);
  static constexpr std::size_t kWorthwhileRequests = 4;

  // `streams` includes the new one.
  void on_stream_opened(std::size_t streams, MonoTime now) {
    alone_ = streams == 1;
    if (!alone_)
      not_before_ = now + pause_;
    else if (not_before_ == kNever)
      not_before_ = now;
  }
  // After a reset, the server's headers may still be in flight, and only the current HPACK table can decode
  // them. The response to a later request proves that they have arrived.
  void on_stream_closed(bool complete) {
    settled_ = complete && (settled_ || alone_);
    ++served_;
  }
  // A new nghttp2 session has a full allowance of resets, so the server first waits until the current
  // allowance would have refilled. `cost` is the refill time of one reset.
  void on_reset_by_peer(MonoTime now, Duration cost) { follow_at_ = std::max(follow_at_, now) + cost; }

  // Client: whether to enter.
  [[nodiscard]] bool is_due(MonoTime now) const { return settled_ && now >= not_before_; }
  // Server: whether to follow a client that enters. This limits the rate of new nghttp2 sessions.
  [[nodiscard]] bool may_follow(MonoTime now) const { return now >= follow_at_; }

  void on_entered(MonoTime now) {
    served_ = 0;
    follow_at_ = now + kPauseMin / 2;
  }
  void on_left(MonoTime now) {
    pause_ = served_ >= kWorthwhileRequests ? kPauseMin : std::min(2 * pause_, kPauseMax);
    not_before_ = now + pause_;
  }

 private:
  Duration pause_ = kPauseMin;
  MonoTime not_before_ = kNever;  // until the first request
  MonoTime follow_at_{};
  std::size_t served_ = 0;  // since the connection entered
  bool alone_ = false;      // no other stream was open when the newest one opened
  bool settled_ = true;
};

}  // namespace mesh::net
