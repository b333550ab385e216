#include "agent/resources/shift_detector.h"

#include <algorithm>
#include <cmath>
#include <utility>

namespace mesh::agent::resources {
namespace {

using model::Resource;

constexpr Duration kUsualLevelSpan = minutes(15);
constexpr Duration kShiftConfirmation = seconds(8);  // two periods of the shortest interval
constexpr Duration kShiftCalm = seconds(30);
constexpr double kShiftDeviations = 3;
constexpr double kShareRiseMax = 0.4;       // is enough, however much a share varies
constexpr double kAlwaysScarceShare = 0.5;  // as the usual level
constexpr double kCapacityRiseMin = 0.002;
constexpr double kCapacityRelief = 0.02;

enum class Scale : std::uint8_t {
  Share,     // of time; scarce at `mark` above the usual level
  Amount,    // likewise, but unbounded
  Capacity,  // scarce on reaching `mark`, however slowly it filled
  Events,    // scarce with each one
};

struct ShiftRule {
  Scale scale = Scale::Events;
  double mark = 0;
};

ShiftRule shift_rule(Resource resource) {
  switch (resource) {
    case Resource::Cpu:
    case Resource::Io:
      return {Scale::Share, 0.15};
    case Resource::Memory:
      return {Scale::Share, 0.1};
    case Resource::CpuQuota:
      return {Scale::Share, 0.2};
    case Resource::MemoryLimit:
      return {Scale::Amount, 1};
    case Resource::ListenQueue:
      return {Scale::Amount, 3};
    case Resource::DiskSpace:
      return {Scale::Capacity, 0.99};
    case Resource::Conntrack:
      return {Scale::Capacity, 0.95};
    case Resource::Frozen:
      return {Scale::Capacity, 1};
    case Resource::OutOfMemory:
    case Resource::Tasks:
      break;
  }
  return {};
}

// The counters of a limit often appear only when the limit is set. Until then, it was never reached.
bool is_zero_while_absent(Resource resource) {
  return resource == Resource::CpuQuota || resource == Resource::MemoryLimit;
}

}  // namespace

void ShiftDetector::update(const Level& level, Period period) {
  const Scale scale = shift_rule(resource_).scale;
  const bool is_gradual = scale == Scale::Share || scale == Scale::Amount;
  const double value = level.value.value_or(0);
  read_ = level.value.has_value();
  if (!read_ || !is_scarce(value)) {
    if (const auto spike = std::exchange(spike_, std::nullopt)) learn(spike->value, spike->period);
    const Duration calm = scale == Scale::Events ? kShiftRecurrence : kShiftCalm;
    if (lasts() && period.end - shift_->last_scarce >= calm) shift_->ended = true;
    if (!lasts() && (read_ || is_zero_while_absent(resource_))) learn(value, period);
    return;
  }
  if (!lasts()) {
    if (!spike_) spike_ = Spike{period, value};
    if (is_gradual && period.end - spike_->period.start < kShiftConfirmation) return;
    begin_shift(std::exchange(spike_, std::nullopt)->period.start, value);
  }
  extend_shift(value, level.where, period.end);
  if (is_gradual && period.end - shift_->start >= kShiftLengthMax) {
    shift_->ended = true;
    usual_ = shift_->level;
  }
}

// A shift continues at a lower level than it needs to begin.
bool ShiftDetector::is_scarce(double value) const {
  const auto [scale, mark] = shift_rule(resource_);
  if (scale == Scale::Events) return value > 0;
  if (scale == Scale::Capacity)
    return value >= mark - (lasts() ? kCapacityRelief : 0) && value - lowest_ >= kCapacityRiseMin;
  if (past_ < kPastMin) return false;
  const double noise = kShiftDeviations * deviation_;
  const double rise =
      scale == Scale::Share ? std::clamp(noise, mark, kShareRiseMax) : std::max({noise, mark, 2 * usual_});
  return value >= usual_ + (lasts() ? rise / 2 : rise);
}

void ShiftDetector::begin_shift(MonoTime start, double value) {
  const bool counts = shift_rule(resource_).scale == Scale::Events;
  if (!shift_ || start - shift_->last_scarce >= kShiftRecurrence || start - shift_->start >= kShiftLengthMax)
    shift_ = Shift{.start = start, .last_scarce = start, .before = usual_};
  if (!counts) shift_->level = value;
  shift_->ended = false;
}

void ShiftDetector::extend_shift(double value, const std::string& where, MonoTime now) {
  const Scale scale = shift_rule(resource_).scale;
  if (scale == Scale::Events)
    shift_->level += value;
  else
    shift_->level = scale == Scale::Capacity ? value : (2 * shift_->level + value) / 3;
  shift_->last_scarce = now;
  shift_->where = where;
}

// A plain mean at first, which becomes an exponentially weighted one.
void ShiftDetector::learn(double value, Period period) {
  const Duration length = std::min(period.end - period.start, kUsualLevelSpan);
  const bool is_first = past_ == Duration{};
  past_ = std::min(past_ + length, kUsualLevelSpan);
  const double weight = static_cast<double>(length.count()) / static_cast<double>(past_.count());
  if (!is_first) deviation_ += weight * (std::abs(value - usual_) - deviation_);
  usual_ += weight * (value - usual_);
  lowest_ = std::min(lowest_, value);
}

std::optional<model::ResourceShift> ShiftDetector::shift(MonoTime now) const {
  if (!shift_ || now - shift_->last_scarce > model::kResourceShiftKept) return std::nullopt;
  const Duration ended = shift_->ended ? std::max(now - shift_->last_scarce, Duration{1}) : Duration{};
  return model::ResourceShift{static_cast<std::uint32_t>(resource_),
                              shift_->before,
                              shift_->level,
                              now - shift_->start,
                              ended,
                              shift_->where};
}

bool ShiftDetector::can_judge() const {
  const auto [scale, mark] = shift_rule(resource_);
  if (!read_ || scale == Scale::Events) return read_;
  if (scale == Scale::Capacity) return usual_ < mark;
  return past_ >= kPastMin && (scale == Scale::Amount || usual_ < kAlwaysScarceShare);
}

void PlaceShifts::update(const std::vector<Level>& levels, Period period) {
  auto unread = std::exchange(detectors_, {});
  for (const Level& level : levels) {
    std::pair key(level.resource, level.resource == Resource::DiskSpace ? level.where : "");
    if (auto known = unread.extract(key)) detectors_.insert(std::move(known));
    detectors_.try_emplace(std::move(key), level.resource).first->second.update(level, period);
  }
  for (auto& [key, detector] : unread) detector.update({key.first}, period);
  std::erase_if(unread, [&period](const auto& entry) {  // unmounted
    return entry.first.first == Resource::DiskSpace && !entry.second.shift(period.end);
  });
  detectors_.merge(unread);
}

model::ResourceReport PlaceShifts::report(std::string instance, MonoTime now) const {
  model::ResourceReport report;
  report.instance = std::move(instance);
  std::uint32_t doubtful = 0;  // one mount that has always been full is enough
  std::uint32_t shifted = 0;
  for (const auto& [key, detector] : detectors_) {
    if (detector.was_read()) (detector.can_judge() ? report.measured : doubtful) |= resource_bit(key.first);
    if (auto shift = detector.shift(now)) {
      shifted |= resource_bit(key.first);
      report.shifts.push_back(std::move(*shift));
    }
  }
  report.measured = (report.measured & ~doubtful) | shifted;
  return report;
}

}  // namespace mesh::agent::resources
