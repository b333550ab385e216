// Decides when to ping a quiet peer, when to report it as silent and when to give up on it. It does no I/O.
// Pass the same options to every call.
#pragma once

#include <cstdint>
#include <utility>

#include "base/time.h"
#include "net/http2/session.h"

namespace mesh::net {

// A timer that fires later than this shows that this process was paused, not the peer.
inline constexpr Duration kLateTimer = milliseconds(500);

class Keepalive {
 public:
  enum class Action : std::uint8_t { None, SendPing, ReportSilence, Close };

  explicit Keepalive(MonoTime now) : last_received_(now) {}

  // Any input counts as the response to a ping. True if one was outstanding.
  [[nodiscard]] bool on_input(MonoTime now) {
    last_received_ = now;
    asked_at_ = kNever;
    return std::exchange(ping_deadline_, kNever) != kNever;
  }
  // True if the peer had been reported as silent.
  [[nodiscard]] bool end_silence() { return std::exchange(silent_, false); }
  // Measures the silence from `now`, but leaves an outstanding ping unanswered.
  void restart_interval(MonoTime now) { last_received_ = now; }

  // Only the first request since the last input is timed.
  [[nodiscard]] bool times_next_request(const Http2Options& options) const {
    return asked_at_ == kNever && options.request_silence_max != Duration::zero() && !silent_;
  }
  // REQUIRES times_next_request().
  void on_request(MonoTime now) { asked_at_ = now; }
  void forget_request() { asked_at_ = kNever; }

  // Before `first_ping`, only an unanswered request causes a ping.
  [[nodiscard]] MonoTime deadline(const Http2Options& options, MonoTime first_ping) const;
  [[nodiscard]] Action on_timer(const Http2Options& options, MonoTime first_ping, MonoTime now);

  [[nodiscard]] MonoTime last_received() const { return last_received_; }
  [[nodiscard]] bool awaits_ping() const { return ping_deadline_ != kNever; }
  [[nodiscard]] bool is_silent() const { return silent_; }

 private:
  [[nodiscard]] MonoTime after_request(Duration wait) const {
    return asked_at_ == kNever ? kNever : asked_at_ + wait;
  }

  MonoTime last_received_;
  MonoTime ping_deadline_ = kNever;  // set while a ping is outstanding
  MonoTime asked_at_ = kNever;       // the first request since the last input
  bool silent_ = false;
};

}  // namespace mesh::net
