// AnswerTimes: the time within which so many in 100 requests were answered, without a list of them: each that takes longer moves it up by a
// step, each other one down by a smaller step, in proportion, so that it comes to rest where it belongs (stochastic approximation: Robbins
// and Monro, 1951). Steps are parts of the time itself. A core. One thread.
#pragma once

#include <cmath>
#include <cstdint>
#include <optional>

#include "base/time.h"

namespace mesh::proxy {

class AnswerTimes {
 public:
  static constexpr std::uint32_t kKnownAfter = 20;  // requests
  static constexpr double kStep = 0.05;

  void add(Duration took, std::uint32_t percentile) {
    const double log = std::log(static_cast<double>(took.count()) + 1);
    const double below = percentile / 100.0;
    if (seen_ == 0) log_ = log;
    else log_ += kStep * (log > log_ ? below : below - 1);
    if (seen_ < kKnownAfter) ++seen_;
  }
  // Nothing: too few were seen.
  [[nodiscard]] std::optional<Duration> value() const {
    return seen_ < kKnownAfter ? std::nullopt : std::optional(Duration(static_cast<std::int64_t>(std::exp(log_))));
  }

 private:
  double log_ = 0;  // of the nanoseconds
  std::uint32_t seen_ = 0;
};

}  // namespace mesh::proxy
