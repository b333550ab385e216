#include "server/problems/hop_history.h"

#include <cmath>

#include "server/problems/baseline.h"
#include "server/problems/problem_text.h"

namespace mesh::server {
namespace {

constexpr int kComparedSteps = 4;
constexpr float kUsualFade = 1.0F / 30;     // per step
constexpr float kRetransmitSeconds = 0.2F;  // TCP's minimum timeout
constexpr float kAlwaysWaiting = 0.8F;      // calls

}  // namespace

HopTally HopTally::of_step(const model::PairCounts& pair) {
  using Column = model::TrafficColumn;
  HopTally step{.steps = 1,
                .calls = pair_column(pair, Column::Calls),
                .timed = pair_column(pair, Column::Timed),
                .waited = pair_column(pair, Column::Micros) / 1e6F,
                .replies = pair_column(pair, Column::Replies),
                .error_replies = pair_column(pair, Column::ErrorReplies)};
  for (const model::TrafficSlice& slice : pair.slices) {
    if (!slice_is(slice, model::TrafficDimension::Host)) continue;
    const HopTally host = of_slice(slice);
    step.add({.round_trips = host.round_trips,
              .round_trip_seconds = host.round_trip_seconds,
              .segments = host.segments,
              .retransmits = host.retransmits});
  }
  if (step.is_timed()) return step;
  for (std::size_t i = 0; i < model::kTrafficLatencyBounds.size(); ++i) {
    const float requests = pair_column(pair, Column::Latency + i + 1);
    step.estimated = step.timed += requests;
    step.waited += 1.5F * requests * static_cast<float>(model::kTrafficLatencyBounds[i]);
  }
  return step;
}

HopTally HopTally::of_slice(const model::TrafficSlice& slice) {
  using enum model::SliceCount;
  return {.timed = slice_extra(slice, Timed),
          .waited = slice_extra(slice, Micros) / 1e6F,
          .error_replies = slice_extra(slice, ErrorReplies),
          .round_trips = slice_extra(slice, RoundTrips),
          .round_trip_seconds = slice_extra(slice, RoundTripMicros) / 1e6F,
          .segments = slice_extra(slice, Segments),
          .retransmits = slice_extra(slice, Retransmits)};
}

void HopTally::add(const HopTally& more, float weight) {
  using T = HopTally;
  for (const auto sum :
       {&T::steps, &T::calls, &T::errors, &T::timed, &T::waited, &T::estimated, &T::replies,
        &T::error_replies, &T::round_trips, &T::round_trip_seconds, &T::segments, &T::retransmits})
    this->*sum += weight * more.*sum;
}

model::HopFigures HopTally::figures() const {
  const auto figure = [](bool measured, float value) {
    return measured ? std::optional(rounded_figure(value)) : std::nullopt;
  };
  const bool exact = is_timed() && estimated * 2 <= timed;
  return {.time = figure(exact, timed > 0 ? mean() : std::min(waited, steps * kStepSeconds)),
          .errors = figure(calls > 0 || exact, error_share()),
          .error_replies = figure(replies > 0, error_reply_share()),
          .round_trip = figure(round_trips > 0, round_trip()),
          .rate = figure(is_timed(), per_second(timed))};
}

bool HopChange::is_slower(float factor, float floor) const {
  return before.timed > 0 && now.mean() >= std::max(factor * before.mean(), before.mean() + floor);
}

float HopChange::added_wait() const {
  const float added = now.per_second(now.waited - now.timed * before.mean());
  // A long poll always waits, so the mean also rises if the other calls merely become fewer.
  const float usual = before.per_second(before.waited);
  if (usual < kAlwaysWaiting) return is_slower(1.3F, 0) ? added : 0;
  return is_slower(1.15F, 0) ? std::clamp(now.per_second(now.waited) - usual, 0.0F, std::max(0.0F, added))
                             : 0;
}

float HopChange::delay_wait() const {
  if (before.round_trips == 0) return 0;
  return now.per_second(now.timed) * std::max(0.0F, now.round_trip() - before.round_trip());
}

float HopChange::loss_wait() const {
  return is_lossy() ? now.per_second(now.retransmits) * kRetransmitSeconds : 0;
}

bool HopChange::is_lossy() const {
  const float usual = before.retransmits / std::max(1.0F, before.segments);
  return now.retransmits >= std::max({4.0F, 0.02F * now.segments, 4 * usual * now.segments});
}

float HopChange::added_error_replies() const {
  const float expected = now.replies * before.error_reply_share();
  const float added = now.error_replies - expected;
  return added >= std::max(expected / 2, 1 + 3 * std::sqrt(expected)) ? now.per_second(added) : 0;
}

void HopHistory::add(WallTime start, const HopTally& step) {
  if (const Step& oldest = recent_.back(); !oldest.excluded) {
    if (oldest.tally.calls + oldest.tally.timed > 0) usual_.add(usual_, -kUsualFade);
    usual_.add(oldest.tally);
  }
  std::shift_right(recent_.begin(), recent_.end(), 1);
  recent_[0] = {start, step};
}

HopTally HopHistory::before(WallTime since) const {
  HopTally sum = usual_;
  for (auto step = recent_.rbegin(); step != recent_.rend() && step->start < since; ++step) {
    // A fault may precede its symptom, so the last two steps count only if there are few others.
    const bool close = since - step->start <= 2 * model::kTrafficStep && sum.steps >= 2;
    if (!step->excluded && !close) sum.add(step->tally);
  }
  return sum;
}

HopChange HopHistory::compare(StepRange range) const {
  HopChange change{.before = before(range.since), .now = {}};
  const WallTime first = std::max(range.since, range.until - (kComparedSteps - 1) * model::kTrafficStep);
  for (const Step& step : recent_)
    if (step.start >= first && step.start <= range.until) change.now.add(step.tally);
  return change;
}

void HopHistory::exclude(StepRange range) {
  const int margin = before(range.since).steps >= 4 ? 2 : 0;
  for (Step& step : recent_)
    if (step.start >= range.since - margin * model::kTrafficStep) step.excluded = true;
}

}  // namespace mesh::server
