// Timers for connections, whose deadlines move with each request and seldom expire. They are stored in a
// TimerWheel instead of libuv's heap, and one sweep handles all timers of the same second. Loop thread only.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>

#include "base/time.h"
#include "net/loop/timer.h"
#include "net/loop/timer_wheel.h"

namespace mesh::net {

// Behaves like a Timer, except that overdue timers fire in any order. Deadlines from sweep_time() share one
// wake-up.
class SweptTimer : TimerWheel::Entry {
 public:
  SweptTimer(Loop& loop, std::function<void()> on_fire);
  ~SweptTimer();
  SweptTimer(const SweptTimer&) = delete;
  SweptTimer& operator=(const SweptTimer&) = delete;

  // Replaces any earlier start. kNever stops it.
  void start_at(MonoTime deadline);
  void stop() { start_at(kNever); }
  // kNever when not started.
  [[nodiscard]] MonoTime deadline() const { return deadline_; }

 private:
  friend class Sweep;
  void start_exact();
  void fire();

  Loop& loop_;
  std::function<void()> on_fire_;
  MonoTime deadline_ = kNever;
  std::optional<Timer> exact_;  // for a deadline that the wheel cannot hold
};

// One for each loop; see Loop::sweep().
class Sweep {
 public:
  static constexpr std::size_t kTimersPerTurnMax = 256;  // then the loop reads its input

  explicit Sweep(Loop& loop) : loop_(loop), timer_(loop, [this] { run(); }) {}

 private:
  friend class SweptTimer;
  void follow_wheel(MonoTime now);
  void run();

  Loop& loop_;
  TimerWheel wheel_;
  Timer timer_;
  MonoTime counted_until_{};
  int postponements_ = 0;  // of timer_, in the second before counted_until_
  bool running_ = false;
};

}  // namespace mesh::net
