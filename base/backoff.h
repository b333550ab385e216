// Exponential backoff. It reads no clock, so protocol cores can use it.
#pragma once

#include <algorithm>
#include <utility>

#include "base/rng.h"
#include "base/time.h"

namespace mesh {

class Backoff {
 public:
  Backoff(Duration first, Duration longest) : first_(first), longest_(longest), next_(first) {}

  // The delay before the next attempt. It doubles with each call, up to the longest.
  [[nodiscard]] Duration next() { return std::exchange(next_, std::min(2 * next_, longest_)); }
  // The same, but shortened at random by up to half, so that clients do not retry in step.
  [[nodiscard]] Duration next_jittered(Rng& rng) {
    const Duration delay = next();
    return rng.between(delay / 2, delay);
  }
  // Call after a success.
  void reset() { next_ = first_; }
  // Whether an attempt has failed since the last success.
  [[nodiscard]] bool is_failing() const { return next_ != first_; }

 private:
  Duration first_;
  Duration longest_;
  Duration next_;
};

}  // namespace mesh
