// The steps of a graceful shutdown, and their deadlines. The class does no I/O.
//
// Either side can start one. A server first sends a GOAWAY that excludes no stream (the notice), and the
// final one a round trip later. After the last stream, the connection lingers: our side is closed, and the
// peer's is awaited.
#pragma once

#include <algorithm>
#include <utility>

#include "base/time.h"

namespace mesh::net {

inline constexpr Duration kLingerMax = seconds(2);

class DrainState {
 public:
  // True for the first call. The earliest deadline applies.
  [[nodiscard]] bool start(MonoTime deadline) {
    deadline_ = std::min(deadline_, deadline);
    return !std::exchange(started_, true);
  }
  [[nodiscard]] bool is_started() const { return started_; }
  [[nodiscard]] bool has_deadline() const { return deadline_ != kNever; }
  [[nodiscard]] bool is_overdue(MonoTime now) const { return now >= deadline_; }

  // The peer accepts no new streams. True for the first call.
  [[nodiscard]] bool on_going_away() { return !std::exchange(going_away_, true); }
  [[nodiscard]] bool is_going_away() const { return going_away_; }
  // Whether either side has started a shutdown.
  [[nodiscard]] bool is_ending() const { return started_ || going_away_; }

  void on_notice_sent(MonoTime deadline) { notice_deadline_ = deadline; }
  [[nodiscard]] bool is_notice_overdue(MonoTime now) const { return now >= notice_deadline_; }
  // True if a stream's refusal can wait for the final GOAWAY. Later streams must then be refused too.
  [[nodiscard]] bool defer_refusal() {
    refusing_ = notice_deadline_ != kNever;
    return refusing_;
  }
  [[nodiscard]] bool is_refusing() const { return refusing_; }
  // True if the final GOAWAY has yet to be sent.
  [[nodiscard]] bool end_notice() {
    refusing_ = false;
    return std::exchange(notice_deadline_, kNever) != kNever;
  }

  // Starts or extends the linger.
  void linger(MonoTime now) { linger_deadline_ = now + kLingerMax; }
  [[nodiscard]] bool is_lingering() const { return linger_deadline_ != kNever; }
  [[nodiscard]] bool has_lingered(MonoTime now) const { return now >= linger_deadline_; }

  [[nodiscard]] MonoTime next_deadline() const {
    return std::min(std::min(deadline_, notice_deadline_), linger_deadline_);
  }

 private:
  MonoTime deadline_ = kNever;
  MonoTime notice_deadline_ = kNever;
  MonoTime linger_deadline_ = kNever;
  bool started_ = false;
  bool going_away_ = false;
  bool refusing_ = false;
};

}  // namespace mesh::net
