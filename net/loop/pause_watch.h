// Notices that this process did not run for a while, as during SIGSTOP or a VM snapshot. A timeout that ends
// in such a pause says nothing about the other side, whose messages may be unread. Loop thread only.
#pragma once

#include "base/time.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"

namespace mesh::net {

// After a pause, other processes get this long to reconnect and report.
inline constexpr Duration kPauseGrace = seconds(5);

class PauseWatch {
 public:
  static constexpr Duration kTick = seconds(1);  // pauses of twice this length are always noticed

  explicit PauseWatch(Loop& loop) : loop_(loop), timer_(loop, [this] { tick(); }) {}

  void set_active(bool active) {
    if (!active) due_ = kNever;
    if (active && due_ == kNever) due_ = loop_.now() + kTick;
    timer_.start_at(due_);
  }

  // The end of the last pause, or the clock's start. Valid even in a callback that precedes the overdue tick.
  [[nodiscard]] MonoTime resumed_at() {
    if (loop_.now() >= due_) tick();
    return resumed_at_;
  }

 private:
  void tick() {
    const MonoTime now = loop_.now();
    if (now - due_ >= kTick) resumed_at_ = now;
    due_ = now + kTick;
    timer_.start_at(due_);
  }

  Loop& loop_;
  MonoTime due_ = kNever;
  MonoTime resumed_at_{};
  Timer timer_;
};

}  // namespace mesh::net
