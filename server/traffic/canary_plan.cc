#include "server/traffic/canary_plan.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <numeric>

namespace mesh::server {

namespace {

// How many standard deviations. Asked again and again, so once in a thousand would be too often.
constexpr double kClearly = 3.5;
constexpr double kLikely = 3;        // errors
constexpr double kLatencyLikely = 2;
constexpr std::uint64_t kFailuresMin = 5;  // before the step is over: an instance that starts anew breaks some requests at once
constexpr double kQuantile = 0.95;
constexpr double kHopeless = 0.5;

struct Share {
  std::uint64_t some = 0;
  std::uint64_t all = 0;
  [[nodiscard]] double measured() const { return all == 0 ? 0 : static_cast<double>(some) / static_cast<double>(all); }
};

struct Bounds {
  double low = 0;
  double high = 1;
};

// Wilson's interval: where the true share lies.
Bounds bounds_of(const Share& share, double deviations) {
  if (share.all == 0) return {};
  const double n = static_cast<double>(share.all), p = share.measured(), z2 = deviations * deviations;
  const double middle = p + z2 / (2 * n);
  const double reach = deviations * std::sqrt(p * (1 - p) / n + z2 / (4 * n * n));
  return {std::max(0.0, (middle - reach) / (1 + z2 / n)), std::min(1.0, (middle + reach) / (1 + z2 / n))};
}

// At least so much is one share above the other (Newcombe's hybrid score interval).
double increase_at_least(const Share& share, const Share& other, double deviations) {
  const double low = share.measured() - bounds_of(share, deviations).low;
  const double high = bounds_of(other, deviations).high - other.measured();
  return share.measured() - other.measured() - std::sqrt(low * low + high * high);
}

Share failures(const model::CanarySide& side) { return {side.failed, side.requests}; }

std::string text(const Share& share) { return fmt::format("{} of {} ({:.3g} %)", share.some, share.all, 100 * share.measured()); }

std::string errors_text(const model::CanaryCounts& counts) { return fmt::format("{} requests failed, of the others {}", text(failures(counts.canary)), text(failures(counts.others))); }

// The requests of the canary that take longer than nearly all of the others' may; a 20th of them would be as good.
struct Latency {
  Share slow;
  double limit_ms = 0;
};

Latency latency_of(const model::Canary& plan, const model::CanaryCounts& counts) {
  const auto sum = [](const auto& buckets, std::size_t from) { return std::accumulate(buckets.begin() + static_cast<std::ptrdiff_t>(std::min(from, buckets.size())), buckets.end(), std::uint64_t{0}); };
  const auto& others = counts.others.latencies;
  const std::uint64_t answered = sum(others, 0);
  const double quantile = bounds_of({static_cast<std::uint64_t>(kQuantile * static_cast<double>(answered)), answered}, kLatencyLikely).high;
  std::size_t bucket = 0;
  for (std::uint64_t below = 0; bucket < others.size(); ++bucket)
    if (below += others[bucket]; static_cast<double>(below) >= quantile * static_cast<double>(answered)) break;
  bucket += static_cast<std::size_t>(std::ceil(std::log2(plan.max_latency_ratio) * model::kLatencyBucketsPerDouble));
  const double limit = std::exp2(static_cast<double>(bucket) / model::kLatencyBucketsPerDouble) * static_cast<double>(model::kLatencyFloor.count()) / 1e6;
  return {{sum(counts.canary.latencies, bucket + 1), sum(counts.canary.latencies, 0)}, limit};
}

}  // namespace

CanaryDecision judge_errors(const model::Canary& plan, const model::CanaryCounts& counts) {
  const Share canary = failures(counts.canary);
  const bool clearly = canary.some >= kFailuresMin && increase_at_least(canary, failures(counts.others), kClearly) > plan.max_error_increase.value_or(0) / 100;
  return clearly ? CanaryDecision{CanaryVerdict::RollBack, errors_text(counts)} : CanaryDecision{CanaryVerdict::Wait, "nothing is clear yet"};
}

CanaryDecision judge_canary(const model::Canary& plan, const model::CanaryCounts& counts, Duration since) {
  const Share canary = failures(counts.canary), others = failures(counts.others);
  const double increase_max = plan.max_error_increase.value_or(0) / 100;
  const auto errors = [&] { return errors_text(counts); };
  if (CanaryDecision decision = judge_errors(plan, counts); decision.verdict != CanaryVerdict::Wait) return decision;
  if (since < plan.interval) return {CanaryVerdict::Wait, "the step is not over"};
  // Clients may all stick to one side.
  if (canary.all >= plan.min_requests && others.all < plan.min_requests && canary.measured() > kHopeless) return {CanaryVerdict::RollBack, errors()};
  if (std::min(canary.all, others.all) < plan.min_requests)
    return {CanaryVerdict::Wait, fmt::format("{} requests so far, {} of the others; it takes {} of each", canary.all, others.all, plan.min_requests)};
  if (increase_at_least(canary, others, kLikely) > increase_max) return {CanaryVerdict::RollBack, errors()};
  if (canary.measured() - others.measured() > increase_max) return {CanaryVerdict::Wait, errors() + ": that may be chance"};
  if (canary.measured() >= kHopeless) return {CanaryVerdict::Wait, errors() + ": that says nothing of the canary"};
  if (others.all - others.some < plan.min_requests) return {CanaryVerdict::Advance, errors()};  // there is nobody to be as fast as
  const auto [slow, limit_ms] = latency_of(plan, counts);
  const std::string latency = fmt::format("{} requests took over {:.3g} ms, {:.3g} times what 95 % of the others need", text(slow), limit_ms, plan.max_latency_ratio);
  if (bounds_of(slow, kLatencyLikely).low > 1 - kQuantile) return {CanaryVerdict::RollBack, latency};
  if (slow.measured() > 1 - kQuantile) return {CanaryVerdict::Wait, latency + ": that may be chance"};
  return {CanaryVerdict::Advance, errors()};
}

model::CanaryStatus next_status(const model::Canary& plan, model::CanaryStatus status, const CanaryDecision& decision, WallTime now) {
  const auto next = std::upper_bound(plan.steps.begin(), plan.steps.end(), status.weight);
  if (decision.verdict == CanaryVerdict::RollBack) {
    status.state = model::CanaryState::RolledBack;
    status.weight = 0;
  } else if (next == plan.steps.end()) {
    status.state = model::CanaryState::Done;
  } else {
    status.weight = *next;
    status.state = *next == 100 ? model::CanaryState::Done : model::CanaryState::Running;  // nobody is left to compare it with
  }
  model::CanaryChange& change = status.history.emplace_back();
  change.at = now;
  change.weight = status.weight;
  change.reason = decision.reason;
  return status;
}

void add_counts(model::CanarySide& to, const model::CanarySide& from) {
  to.requests += from.requests;
  to.failed += std::min(from.failed, from.requests);
  to.latencies.resize(model::kLatencyBuckets);
  for (std::size_t i = 0; i < std::min(from.latencies.size(), to.latencies.size()); ++i) to.latencies[i] += from.latencies[i];
}

}  // namespace mesh::server
