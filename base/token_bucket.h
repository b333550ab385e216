// A token bucket whose unit is time: work costs the time that the bucket needs to regain its tokens. For 10
// requests per second in bursts of 5, a request costs 100 ms and the capacity is 500 ms.
//
// The state is the time at which the bucket is full again (GCRA). It starts full. A value without a lock or a
// clock; `now` must not be negative.
#pragma once

#include <algorithm>
#include <cstddef>

#include "base/time.h"

namespace mesh {

class TokenBucket {
 public:
  TokenBucket() = default;  // allows no burst
  explicit TokenBucket(Duration capacity) : capacity_(capacity) {}

  // Rounded down to microseconds.
  [[nodiscard]] static constexpr Duration cost(std::size_t amount, std::size_t per_second) {
    return microseconds(static_cast<std::int64_t>(amount * 1'000'000 / per_second));
  }

  // When the bucket holds `amount`. By default, when it is out of debt.
  [[nodiscard]] MonoTime ready_at(Duration amount = {}) const { return full_at_ - capacity_ + amount; }
  [[nodiscard]] bool is_full(MonoTime now) const { return full_at_ <= now; }
  // Exceeds the capacity while the bucket is in debt.
  [[nodiscard]] Duration used(MonoTime now) const { return std::max(full_at_, now) - now; }
  // Zero if there is no capacity.
  [[nodiscard]] double used_fraction(MonoTime now) const {
    if (capacity_ == Duration::zero()) return 0;
    return static_cast<double>(used(now).count()) / static_cast<double>(capacity_.count());
  }

  // Takes `amount` only if the bucket holds all of it.
  [[nodiscard]] bool try_take(MonoTime now, Duration amount) {
    if (used(now) + amount > capacity_) return false;
    charge(now, amount);
    return true;
  }
  // Takes `amount` unless the bucket is already in debt, so work larger than the capacity can pass.
  [[nodiscard]] bool try_charge(MonoTime now, Duration amount) {
    if (now < ready_at()) return false;
    charge(now, amount);
    return true;
  }
  // Takes `amount`, going into debt if necessary.
  void charge(MonoTime now, Duration amount) { full_at_ = std::max(full_at_, now) + amount; }
  // Tokens beyond the capacity are lost.
  void refund(Duration amount) { full_at_ = std::max(full_at_ - amount, MonoTime{}); }

  // Preserves the used fraction.
  void resize(MonoTime now, Duration capacity) {
    if (capacity == capacity_) return;
    full_at_ = now + duration_cast<Duration>(capacity * used_fraction(now));
    capacity_ = capacity;
  }

 private:
  Duration capacity_{};
  MonoTime full_at_{};
};

}  // namespace mesh
