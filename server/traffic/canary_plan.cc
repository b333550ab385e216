#include "server/traffic/canary_plan.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <numeric>

#include "base/text/time_text.h"

namespace mesh::server {

namespace {

// How many standard deviations. Asked again and again, so once in a thousand would be too often.
constexpr double kClearly = 3.5;
constexpr double kLikely = 3;        // errors
constexpr double kLatencyLikely = 2;
constexpr std::uint64_t kFailuresMin = 5;  // before the step is over: an instance that starts anew breaks some requests at once
constexpr double kQuantile = 0.95;
constexpr double kHopeless = 0.5;
constexpr double kClientErrorIncreaseMin = 0.1;  // clients cause these too, so only a sharp increase counts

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

std::string text(const Share& share) { return fmt::format("{} of {} ({:.3g}%)", share.some, share.all, 100 * share.measured()); }

std::string errors_text(const model::CanaryCounts& counts) { return fmt::format("{} canary requests failed, compared with {} on the baseline", text(failures(counts.canary)), text(failures(counts.others))); }

// Of the responses that agents have classified. Released agents report neither number, so they do not dilute the share.
Share client_errors(const model::CanarySide& side) { return {side.client_errors, side.responses}; }

double client_error_increase_max(const model::Canary& plan) { return std::max(kClientErrorIncreaseMin, plan.max_error_increase.value_or(0) / 100); }

bool has_more_client_errors(const model::Canary& plan, const model::CanaryCounts& counts, double deviations) {
  const Share canary = client_errors(counts.canary);
  return canary.some >= kFailuresMin && increase_at_least(canary, client_errors(counts.others), deviations) > client_error_increase_max(plan);
}

std::string client_errors_text(const model::CanaryCounts& counts) {
  return fmt::format("{} canary responses were client errors (4xx), compared with {} on the baseline", text(client_errors(counts.canary)), text(client_errors(counts.others)));
}

double bucket_limit_ms(std::size_t bucket) {
  return std::exp2(static_cast<double>(bucket) / model::kLatencyBucketsPerDouble) * static_cast<double>(model::kLatencyFloor.count()) / 1e6;
}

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
  return {{sum(counts.canary.latencies, bucket + 1), sum(counts.canary.latencies, 0)}, bucket_limit_ms(bucket)};
}

double canary_quantile_ms(const model::CanarySide& side, double quantile) {
  const std::uint64_t total = std::accumulate(side.latencies.begin(), side.latencies.end(), std::uint64_t{0});
  std::uint64_t below = 0;
  for (std::size_t bucket = 0; total != 0 && bucket < side.latencies.size(); ++bucket) {
    below += side.latencies[bucket];
    if (static_cast<double>(below) >= quantile * static_cast<double>(total)) return std::round(10 * bucket_limit_ms(bucket)) / 10;
  }
  return 0;
}

void record_canary_change(model::CanaryStatus& status, std::string_view reason, WallTime now) {
  if (status.history.size() >= model::kCanaryHistoryMax) status.history.erase(status.history.begin());
  model::CanaryChange& change = status.history.emplace_back();
  change.at = now;
  change.weight = status.weight;
  change.reason = reason;
}

}  // namespace

CanaryDecision judge_errors(const model::Canary& plan, const model::CanaryCounts& counts) {
  const Share canary = failures(counts.canary);
  const bool clearly = canary.some >= kFailuresMin && increase_at_least(canary, failures(counts.others), kClearly) > plan.max_error_increase.value_or(0) / 100;
  if (clearly) return {CanaryVerdict::RollBack, errors_text(counts)};
  if (has_more_client_errors(plan, counts, kClearly)) return {CanaryVerdict::RollBack, client_errors_text(counts)};
  return {CanaryVerdict::Wait, "more requests"};
}

CanaryDecision judge_canary(const model::Canary& plan, const model::CanaryCounts& counts, Duration since) {
  const Share canary = failures(counts.canary), others = failures(counts.others);
  const double increase_max = plan.max_error_increase.value_or(0) / 100;
  const auto errors = [&] { return errors_text(counts); };
  if (CanaryDecision decision = judge_errors(plan, counts); decision.verdict != CanaryVerdict::Wait) return decision;
  if (since < plan.interval) return {CanaryVerdict::Wait, fmt::format("the step to end in {}", format_duration(std::chrono::ceil<seconds>(plan.interval - since)))};
  // Clients may all stick to one side.
  if (canary.all >= plan.min_requests && others.all < plan.min_requests && canary.measured() > kHopeless) return {CanaryVerdict::RollBack, errors()};
  if (std::min(canary.all, others.all) < plan.min_requests)
    return {CanaryVerdict::Wait, fmt::format("more requests: the canary has {} and the baseline {}, but each needs {}", canary.all, others.all, plan.min_requests)};
  if (increase_at_least(canary, others, kLikely) > increase_max) return {CanaryVerdict::RollBack, errors()};
  if (canary.measured() - others.measured() > increase_max) return {CanaryVerdict::Wait, "more requests to rule out chance: " + errors()};
  if (canary.measured() >= kHopeless) return {CanaryVerdict::Wait, "both sides to recover: " + errors()};
  if (has_more_client_errors(plan, counts, kLikely)) return {CanaryVerdict::RollBack, client_errors_text(counts)};
  if (client_errors(counts.canary).measured() - client_errors(counts.others).measured() > client_error_increase_max(plan))
    return {CanaryVerdict::Wait, "more requests to rule out chance: " + client_errors_text(counts)};
  if (others.all - others.some < plan.min_requests) return {CanaryVerdict::Advance, errors()};  // there is nobody to be as fast as
  const auto [slow, limit_ms] = latency_of(plan, counts);
  const std::string latency = fmt::format("{} canary requests took over {:.3g} ms, {:.3g} times the baseline's 95th percentile", text(slow), limit_ms, plan.max_latency_ratio);
  if (bounds_of(slow, kLatencyLikely).low > 1 - kQuantile) return {CanaryVerdict::RollBack, latency};
  if (slow.measured() > 1 - kQuantile) return {CanaryVerdict::Wait, "more requests to rule out chance: " + latency};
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
  record_canary_change(status, decision.reason, now);
  return status;
}

CanaryDecision judge_paused(const model::Canary& plan, const model::CanaryCounts& counts) {
  CanaryDecision decision = judge_errors(plan, counts);
  if (decision.verdict == CanaryVerdict::Wait) decision.reason = "an operator to resume, promote or abort it";
  return decision;
}

Result<model::CanaryStatus> controlled_status(const model::Canary& plan, const std::optional<model::CanaryStatus>& current,
                                              const model::CanaryRequest& request, WallTime now) {
  using model::CanaryAction;
  model::CanaryStatus status = current.value_or(model::CanaryStatus{});
  if (request.action == CanaryAction::Abort) {
    if (status.state == model::CanaryState::RolledBack) return status;
    return next_status(plan, std::move(status), {CanaryVerdict::RollBack, std::string(model::kCanaryAborted)}, now);
  }
  const std::string failure = fmt::format("cannot {} the canary of {}", enum_text(request.action), request.service);
  if (!current) return error(Code::Conflict, "{}: it has not started yet; retry", failure);
  if (status.state == model::CanaryState::Done) return error(Code::Conflict, "{}: it has finished", failure);
  if (status.state == model::CanaryState::RolledBack)
    return error(Code::Conflict, "{}: it was rolled back; change the canary's version to start again", failure);
  if (request.action == CanaryAction::Promote) {
    if (request.full) status.weight = plan.steps.back();
    return next_status(plan, std::move(status), {CanaryVerdict::Advance, std::string(model::kCanaryPromoted)}, now);
  }
  const bool pause = request.action == CanaryAction::Pause;
  if (pause != model::is_paused(status)) record_canary_change(status, pause ? model::kCanaryPaused : model::kCanaryResumed, now);
  return status;
}

model::CanaryFigures figures_of(const model::CanarySide& side) {
  return {.calls = side.requests, .failed = side.failed, .median_ms = canary_quantile_ms(side, 0.5), .p95_ms = canary_quantile_ms(side, kQuantile)};
}

void add_counts(model::CanarySide& to, const model::CanarySide& from) {
  to.requests += from.requests;
  to.failed += std::min(from.failed, from.requests);
  to.responses += from.responses;
  to.client_errors += std::min(from.client_errors, from.responses);
  to.latencies.resize(model::kLatencyBuckets);
  for (std::size_t i = 0; i < std::min(from.latencies.size(), to.latencies.size()); ++i) to.latencies[i] += from.latencies[i];
}

}  // namespace mesh::server
