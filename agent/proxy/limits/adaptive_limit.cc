#include "agent/proxy/limits/adaptive_limit.h"

#include <algorithm>
#include <cmath>

namespace mesh::proxy {

namespace {

constexpr double kFallMax = 0.5;    // in one look
constexpr double kWeight = 0.3;     // of a look
constexpr double kFewer = 0.25;     // under way while it is measured what answers take by themselves

}  // namespace

void AdaptiveLimit::answered(Duration took, std::uint32_t under_way, MonoTime now) {
  if (began_ == MonoTime{}) begin(now - took, true);
  if (measures_ && alone_ != Duration{} && now - began_ >= std::max(kMeasureMax, 3 * alone_)) return look(now);
  if (measures_ && now - took < began_) return;  // it waited for those that were under way before
  sum_ += took;
  ++answers_;
  most_under_way_ = std::max(most_under_way_, under_way);
  if (answers_ >= (measures_ ? kAnswersAlone : kAnswers) && now - began_ >= std::max(kLookMin, 2 * alone_)) look(now);
}

void AdaptiveLimit::look(MonoTime now) {
  const Duration took = sum_ / std::max(answers_, 1U);
  if (measures_) {
    if (answers_ != 0) alone_ = std::max(took, Duration(1));
    measured_at_ = now;
    return begin(now, false);
  }
  const double gradient = std::clamp(kTolerance * static_cast<double>(alone_.count()) / (static_cast<double>(took.count()) + 1), kFallMax, 1.0);
  const bool is_used = most_under_way_ * 2 >= allowed_;  // else it would rise for nothing
  if (is_used || gradient < 1) limit_ += kWeight * (limit_ * gradient + std::sqrt(limit_) - limit_);
  limit_ = std::clamp<double>(limit_, kMin, kMax);
  begin(now, is_used && now - measured_at_ >= kMeasureEvery);
}

void AdaptiveLimit::begin(MonoTime now, bool measures) {
  measures_ = measures;
  began_ = now;
  sum_ = {};
  answers_ = most_under_way_ = 0;
  allowed_ = static_cast<std::uint32_t>(measures && alone_ != Duration{} ? std::max<double>(limit_ * kFewer, kMin) : limit_);
}

}  // namespace mesh::proxy
