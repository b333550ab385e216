#include "server/problems/baseline.h"

#include <cmath>
#include <numeric>

#include "base/hash.h"

namespace mesh::server {
namespace {

constexpr std::uint8_t kTwoWaySteps = 3;
constexpr std::uint8_t kReliablyTwoWaySteps = 6;  // a one-way protocol's heartbeats rarely fill that many
constexpr std::uint8_t kUnresponsiveSteps = 3;
constexpr float kStatusLearningCalls = 60;
constexpr double kSlowFloorSeconds = 0.1;
constexpr std::size_t kLongPollBucket = 15;  // over 2.5 s; applies until there is a baseline
constexpr std::uint8_t kMeanLearningSteps = 6;
constexpr std::uint16_t kFastPathCalls = 8;
constexpr std::size_t kBaselinePathsMax = 96;
constexpr std::uint8_t kLatencyLearningSteps = 30;
constexpr float kCeilingRise = 1.0F / 1080;  // one bucket in three hours

float smoothed_level(float usual, float value) { return usual == 0 ? value : 0.8F * usual + 0.2F * value; }

float latency_total(const LatencyCounts& counts, std::size_t first = 0) {
  return std::accumulate(counts.begin() + std::min(first, counts.size()), counts.end(), 0.0F);
}

LatencyCounts without_slice(LatencyCounts counts, const model::TrafficSlice& slice) {
  for (std::size_t i = 0; i < std::min(counts.size(), slice.latencies.size()); ++i)
    counts[i] = std::max(0.0F, counts[i] - static_cast<float>(slice.latencies[i]));
  return counts;
}

// Past the last bucket if the usual calls are so slow that nothing can be slower.
std::size_t first_slow_bucket(const LatencyCounts& usual) {
  const double limit = std::max(kSlowFloorSeconds, 1.99 * quantile_bound(usual, 0.95F));
  const auto& bounds = model::kTrafficLatencyBounds;
  return static_cast<std::size_t>(std::ranges::lower_bound(bounds, limit) - bounds.begin()) + 1;
}

}  // namespace

float pair_column(const model::PairCounts& pair, std::size_t column) {
  return column < pair.counts.size() ? static_cast<float>(pair.counts[column]) : 0;
}

float slice_extra(const model::TrafficSlice& slice, model::SliceCount which) {
  return static_cast<float>(slice_count(slice, which));
}

bool slice_is(const model::TrafficSlice& slice, model::TrafficDimension dimension) {
  return slice.dimension == static_cast<std::uint32_t>(dimension);
}

float calls_from_bucket(std::span<const std::uint64_t> latencies, std::size_t first) {
  latencies = latencies.subspan(std::min(first, latencies.size()));
  return static_cast<float>(std::accumulate(latencies.begin(), latencies.end(), std::uint64_t{0}));
}

float quantile_bound(const LatencyCounts& counts, float quantile) {
  float left = latency_total(counts) * quantile;
  if (left <= 0) return 0;
  std::size_t bucket = 0;
  while (bucket + 2 < counts.size() && (left -= counts[bucket]) > 0) ++bucket;
  return static_cast<float>(model::kTrafficLatencyBounds[bucket]);
}

float unsuccessful_calls(const model::TrafficSlice& slice) {
  const std::string& value = slice.value;
  const bool all = slice_is(slice, model::TrafficDimension::Status)
                       ? !value.starts_with('1') && !value.starts_with('2') && value != "304"
                       : slice_is(slice, model::TrafficDimension::Reason);
  return static_cast<float>(all ? slice.calls - std::min(slice.calls, slice.errors)
                                : slice_count(slice, model::SliceCount::ClientErrors));
}

void Trend::add(float value, float factor, float floor, WallTime start) {
  const auto exceeds = [&](float level) { return value >= std::max(factor * level, level + floor); };
  // A ramp is one rise, but a later jump is a new one.
  const bool jumps = exceeds(usual) && start - rise.since >= seconds(value < factor * to ? 70 : 30);
  if (start - rise.until <= 2 * model::kTrafficStep && exceeds(from) && !jumps)
    *this = {usual, {rise.since, start}, from, value};
  else if (exceeds(usual))
    *this = {usual, {start, start}, usual, value};
  usual = smoothed_level(usual, value);
}

bool Trend::rises_in(StepRange range) const {
  return rise.since >= range.since - minutes(1) && rise.since <= range.since + model::kTrafficStep &&
         rise.until >= range.until - 3 * model::kTrafficStep;
}

void ResponseFlow::add(const Step& step, WallTime start) {
  if (step.received > 0) {
    if (std::exchange(unanswered_steps_, 0) > 0) answered_steps_ = 0;
    if (answered_steps_ < kReliablyTwoWaySteps) ++answered_steps_;
    usual_ = {smoothed_level(usual_.sent, step.sent), smoothed_level(usual_.received, step.received),
              0.8F * usual_.stuck + 0.2F * step.stuck};
    awaited_ = false;
    return;
  }
  // Long polls and subscriptions always wait, and a bulk upload expects no prompt response.
  if (step.sent == 0 && step.stuck <= 2 * usual_.stuck) return void(unanswered_steps_ = 0);
  if (answered_steps_ < kTwoWaySteps || step.sent > 10 * usual_.sent) return void(*this = {});
  silence_ = {unanswered_steps_ == 0 ? start : silence_.since, start};
  awaited_ = awaited_ || step.sent > 0 || step.http;
  if (unanswered_steps_ < kUnresponsiveSteps) ++unanswered_steps_;
}

bool ResponseFlow::unresponsive() const {
  return answered_steps_ >= kReliablyTwoWaySteps && unanswered_steps_ >= kUnresponsiveSteps && awaited_;
}

bool ResponseFlow::was_silent(WallTime step) const {
  return silence_.until > silence_.since && silence_.until + 2 * model::kTrafficStep >= step;
}

float StatusBaseline::add(const model::PairCounts& pair, float calls, float errors, bool learn) {
  float all = 0;
  float known = 0;
  for (const model::TrafficSlice& slice : pair.slices) {
    const bool status = slice_is(slice, model::TrafficDimension::Status);
    const bool path = slice_is(slice, model::TrafficDimension::Path) && slice.value != model::kOtherSlices;
    if (status) all += unsuccessful_calls(slice);
    if (path || (status && slice.value == "no response")) known += unsuccessful_calls(slice);
  }
  all = std::min(all, calls);
  known = std::min(known, all);
  const float successes = calls - all;
  const float judged = successes + known;
  const bool young = calls_ < kStatusLearningCalls;
  const float expected = judged * (young ? 0.5F : std::min(0.8F, (unsuccessful_ + 2) / calls_));
  const float beyond = known - expected - std::min(expected, (judged - expected) / 2) - 0.03F * judged;
  const float limit = 3 + 2 * std::sqrt(expected);
  surplus_ = std::clamp(surplus_ + beyond, 0.0F, 2 * limit);
  float failures = surplus_ > limit && beyond > 0 ? known - expected : 0;

  // A scanner adds stray requests to the usual ones. A wrong route or a bad client replaces them.
  const float added = all - known - strays_;
  const float lost = successes_ - successes - errors - failures;
  const bool replaced =
      added > std::max(lost, strays_) / 2 && (added <= 4 * lost || successes < successes_ / 10);
  const float noise = std::min(3 * std::sqrt(successes_), 0.9F * successes_);
  deficit_ =
      std::clamp(deficit_ + (replaced ? std::min(added, lost) : -std::abs(added) / 2 - 1), 0.0F, 2 * noise);
  if (replaced && deficit_ > noise) failures += std::clamp(lost, 0.0F, added);
  if (!learn || failures > 0 || deficit_ > 0) return failures;
  successes_ = std::min(smoothed_level(successes_, successes), 2 * successes + 4);
  strays_ = std::max(all - known, smoothed_level(strays_, all - known));
  if (surplus_ > limit / 2) return 0;
  calls_ = 0.998F * calls_ + judged;
  unsuccessful_ = 0.998F * unsuccessful_ + std::min(known, expected + limit);  // a ramp outruns this
  return 0;
}

LatencyBaseline::Verdict LatencyBaseline::judge(const model::PairCounts& pair, bool was_slow) {
  Verdict out;
  for (std::size_t i = 0; i < out.counts.size(); ++i)
    out.counts[i] = pair_column(pair, model::TrafficColumn::Latency + i);
  const bool ready = steps_ >= 2 && latency_total(counts_) >= 20;
  out.bucket =
      ready ? std::min(first_slow_bucket(counts_), static_cast<std::size_t>(ceiling_)) : out.counts.size();
  for (const model::TrafficSlice& slice : pair.slices) {
    Path* path = slice.value == model::kOtherSlices ? nullptr : path_of(slice);
    if (path == nullptr || path->fast_calls >= kFastPathCalls) continue;
    const bool slow = calls_from_bucket(slice.latencies, ready ? out.bucket : kLongPollBucket) > 0;
    if (slow) out.counts = without_slice(out.counts, slice);
    path->fast_calls =
        static_cast<std::uint16_t>(slow ? 0 : path->fast_calls + std::min<std::uint64_t>(slice.calls, 99));
  }
  for (const model::TrafficSlice& slice : pair.slices) {
    if (!slice_is(slice, model::TrafficDimension::Instance)) continue;
    const LatencyCounts others = without_slice(out.counts, slice);
    const std::size_t bucket = first_slow_bucket(others);
    const float slow = calls_from_bucket(slice.latencies, bucket);
    if (latency_total(others) >= 5 && slow >= std::max(2.0F, 0.3F * static_cast<float>(slice.calls)))
      out.bucket = std::min(out.bucket, bucket);
  }
  out.count_from(out.bucket);
  const HopChange change = without_long_polls(pair);
  const auto& bounds = model::kTrafficLatencyBounds;
  const float part = was_slow ? 0.7F : 1;  // of the threshold, so that a mean near it does not flap
  if (steps_ >= kMeanLearningSteps &&
      change.is_slower(1 + part, part * static_cast<float>(kSlowFloorSeconds)))
    out.mean_bucket =
        static_cast<std::size_t>(std::ranges::upper_bound(bounds, change.now.mean()) - bounds.begin());
  return out;
}

void LatencyBaseline::Verdict::count_from(std::size_t first) {
  bucket = std::min(bucket, first);
  slow = latency_total(counts, bucket);
}

LatencyBaseline::Path* LatencyBaseline::path_of(const model::TrafficSlice& slice) {
  if (!slice_is(slice, model::TrafficDimension::Path)) return nullptr;
  const auto hash = static_cast<std::uint16_t>(xxh3_64(slice.value));
  const auto known = std::ranges::find(paths_, hash, &Path::hash);
  if (known != paths_.end()) return &*known;
  return paths_.size() < kBaselinePathsMax ? &paths_.emplace_back(Path{.hash = hash}) : nullptr;
}

// Each path is compared with its own past, so that another mix of requests is not slowness.
HopChange LatencyBaseline::without_long_polls(const model::PairCounts& pair) {
  HopChange change;
  for (const model::TrafficSlice& slice : pair.slices) {
    const Path* path = path_of(slice);
    if (path == nullptr || path->timed < 1 || path->is_long_poll()) continue;
    const HopTally now = HopTally::of_slice(slice);
    change.now.add(now);
    change.before.add({.timed = now.timed, .waited = now.timed * path->waited / path->timed});
  }
  return change;
}

bool LatencyBaseline::has_long_polls() const {
  return std::ranges::any_of(paths_, &Path::is_long_poll) &&
         std::ranges::any_of(
             paths_, [](const Path& path) { return path.timed >= kFastPathCalls && !path.is_long_poll(); });
}

void LatencyBaseline::learn(const model::PairCounts& pair, const Verdict& verdict) {
  if (latency_total(verdict.counts) <= 0) return;
  for (const model::TrafficSlice& slice : pair.slices) {
    Path* path = path_of(slice);
    if (path == nullptr) continue;
    path->timed = 0.98F * path->timed + slice_extra(slice, model::SliceCount::Timed);
    path->waited = 0.98F * path->waited + slice_extra(slice, model::SliceCount::Micros) / 1e6F;
  }
  const float weight = verdict.slow < 0.05F * latency_total(verdict.counts) ? 1 : 0.1F;
  for (std::size_t i = 0; i < counts_.size(); ++i)
    counts_[i] = counts_[i] * (1 - 0.02F * weight) + verdict.counts[i] * weight;
  const auto ceiling = static_cast<float>(first_slow_bucket(counts_) + 2);
  ceiling_ = steps_ < kLatencyLearningSteps ? ceiling : std::min(ceiling, ceiling_ + kCeilingRise);
  if (steps_ < kLatencyLearningSteps) ++steps_;
}

}  // namespace mesh::server
