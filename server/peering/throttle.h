// A rate limit in which each unit of work has a cost in time.
#pragma once

#include <algorithm>

#include "base/time.h"

namespace mesh::server {

class Throttle {
 public:
  // Work may run ahead of the rate by `burst`.
  explicit Throttle(Duration burst = {}) : burst_(burst) {}

  [[nodiscard]] static Duration cost(std::size_t amount, std::size_t per_second) {
    return microseconds(static_cast<std::int64_t>(amount * 1'000'000 / per_second));
  }

  [[nodiscard]] MonoTime ready_at() const { return paid_at_ - burst_; }
  void charge(MonoTime now, Duration time) { paid_at_ = std::max(paid_at_, now) + time; }
  [[nodiscard]] bool try_charge(MonoTime now, Duration time) {
    if (now < ready_at()) return false;
    charge(now, time);
    return true;
  }

 private:
  Duration burst_;
  MonoTime paid_at_{};
};

}  // namespace mesh::server
