// Virtual time, and the actions that are due in it. Actions of one instant run in the order in which they
// were added.
#pragma once

#include <functional>
#include <map>
#include <utility>

#include "base/time.h"
#include "tests/sim/outcome.h"

namespace mesh::proxy_sim {

using Time = Duration;  // since the start of the run

// Later than any run, but small enough for arithmetic.
inline constexpr Time kNoTime = hours(1000);

struct Interval {
  Time from{};
  Time until{};

  [[nodiscard]] bool contains(Time time) const { return from <= time && time < until; }
  [[nodiscard]] bool overlaps(const Interval& other) const {
    return from <= other.until && other.from <= until;
  }
};

class Clock {
 public:
  using Action = std::function<void()>;

  [[nodiscard]] Time now() const { return now_; }
  void at(Time when, Action action) {
    if (when < kNoTime && !stopped_) agenda_.emplace(std::max(when, now_), std::move(action));
  }
  void after(Duration delay, Action action) { at(now_ + delay, std::move(action)); }

  // No action runs from now on, so what they refer to can be destroyed.
  void stop() {
    stopped_ = true;
    agenda_.clear();
  }

  // Runs the next action. If none is due by `limit`, advances to that time and returns false.
  bool step(Time limit) {
    if (agenda_.empty() || agenda_.begin()->first > limit) {
      now_ = std::max(now_, limit);
      return false;
    }
    const auto next = agenda_.extract(agenda_.begin());
    now_ = next.key();
    next.mapped()();
    return true;
  }

 private:
  Time now_{};
  bool stopped_ = false;
  std::multimap<Time, Action> agenda_;
};

[[nodiscard]] inline double in_seconds(Duration time) { return std::chrono::duration<double>(time).count(); }

}  // namespace mesh::proxy_sim

// Formats nothing unless the trace is on.
#define PROXY_TRACE(clock, ...)                                                            \
  do {                                                                                     \
    if (::mesh::sim::trace().on())                                                         \
      ::mesh::sim::trace().add(::mesh::MonoTime((clock).now()), fmt::format(__VA_ARGS__)); \
  } while (false)
