// The times at which one HTTP request needs attention. Its owner keeps a single timer at next().
// A core: time is an argument. One thread.
#pragma once

#include <algorithm>
#include <cstdint>

#include "base/time.h"

namespace mesh::proxy {

class CallTimeouts {
 public:
  // In the order in which they are reported if several are due at the same time.
  enum class Expiry : std::uint8_t {
    None,
    Deadline,  // of the whole request
    Idle,
    Instance,  // the request timeout of an instance on this host
    Step,      // the current wait: for a filter, a delay or the response headers
    Silence,   // time to reconsider an attempt whose instance is silent
  };

  // A deadline that is not enforced wakes nobody. Only the caller's agent enforces it, because a second timer
  // would race with the first.
  explicit CallTimeouts(bool enforces_deadline) : enforces_deadline_(enforces_deadline) {}

  void set_deadline(MonoTime deadline) { deadline_ = deadline; }
  void set_step(MonoTime time) { step_ = time; }
  void set_silence(MonoTime time) { silence_ = time; }
  // Both take effect with the next on_traffic(). Zero means no limit.
  void set_idle_time(Duration time) { idle_time_ = time; }
  void limit_idle_time(Duration time) { idle_time_ = has_idle_time() ? std::min(idle_time_, time) : time; }
  // The timer need not be moved: expire() finds the new time when it fires. REQUIRES has_idle_time().
  void on_traffic(MonoTime now) { idle_ = now + idle_time_; }

  [[nodiscard]] MonoTime deadline() const { return deadline_; }
  [[nodiscard]] bool has_step() const { return step_ != kNever; }
  [[nodiscard]] bool has_idle_time() const { return idle_time_ != Duration{}; }
  [[nodiscard]] Duration idle_time() const { return idle_time_; }
  // A server aborts a request when the deadline passes by its own clock, which may be just before ours.
  [[nodiscard]] bool is_at_deadline(MonoTime now) const { return now + kDeadlineSlack >= deadline_; }

  // `instance` is the time of Expiry::Instance, which belongs to the attempt.
  [[nodiscard]] MonoTime next(MonoTime instance) const {
    return std::min({enforces_deadline_ ? deadline_ : kNever, idle_, instance, step_, silence_});
  }
  // Returns the earliest time that has passed. Step and Silence are reported once.
  [[nodiscard]] Expiry expire(MonoTime now, MonoTime instance) {
    const MonoTime due = next(instance);
    if (now < due) return Expiry::None;
    const Expiry expiry = due == deadline_  ? Expiry::Deadline
                          : due == idle_    ? Expiry::Idle
                          : due == instance ? Expiry::Instance
                          : due == step_    ? Expiry::Step
                                            : Expiry::Silence;
    if (expiry == Expiry::Step) step_ = kNever;
    if (expiry == Expiry::Silence) silence_ = kNever;
    return expiry;
  }

 private:
  static constexpr Duration kDeadlineSlack = milliseconds(5);

  MonoTime deadline_ = kNever;
  MonoTime idle_ = kNever;
  MonoTime step_ = kNever;
  MonoTime silence_ = kNever;
  Duration idle_time_{};
  bool enforces_deadline_;
};

}  // namespace mesh::proxy
