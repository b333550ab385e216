#include "server/problems/pair_window.h"

#include <algorithm>
#include <numeric>

namespace mesh::server {
namespace {

using LatencyCounts = PairWindow::Buckets;

constexpr ReasonSet kRestartReasons{
    ReasonCode::ConnectRefused,  ReasonCode::ResetByDestination, ReasonCode::Draining,
    ReasonCode::HostUnreachable, ReasonCode::HostLost,           ReasonCode::NoHealthyInstance,
    ReasonCode::NoRoute,         ReasonCode::InstanceUnknown,    ReasonCode::InstanceReplaced,
    ReasonCode::NoIdentity,      ReasonCode::ProtocolError};
constexpr float kRestartSteps = 1.55F;  // an outage of up to 15 s may be a restart
constexpr float kInstanceRestartSteps = 1.45F;
constexpr int kEjectionSteps = 8;  // an ejected instance is tried at least once a minute
constexpr double kSlowFloorSeconds = 0.1;
constexpr float kBusyCalls = 10;  // per step
constexpr std::uint16_t kBusyIdleSteps = 3;
constexpr std::uint16_t kQuietIdleSteps = 30;
constexpr std::uint16_t kForgetPairSteps = 360;
constexpr Duration kSlowBecomesUsual = hours(1);
constexpr Duration kEchoLasts = minutes(1);
constexpr std::size_t kPairOutagesMax = 8;

float pair_column(const model::PairCounts& pair, std::size_t column) {
  return column < pair.counts.size() ? static_cast<float>(pair.counts[column]) : 0;
}

bool slice_is(const model::TrafficSlice& slice, model::TrafficDimension dimension) {
  return slice.dimension == static_cast<std::uint32_t>(dimension);
}

LatencyCounts slice_latencies(const model::TrafficSlice& slice) {
  LatencyCounts counts{};
  for (std::size_t i = 0; i < std::min(counts.size(), slice.latencies.size()); ++i)
    counts[i] = static_cast<float>(slice.latencies[i]);
  return counts;
}

float calls_from_bucket(const LatencyCounts& counts, std::size_t first) {
  return std::accumulate(counts.begin() + std::min(first, counts.size()), counts.end(), 0.0F);
}

// The upper bound of the bucket that holds the quantile, or 0 without calls.
double quantile_bound(const LatencyCounts& counts, float quantile) {
  float left = calls_from_bucket(counts, 0) * quantile;
  if (left <= 0) return 0;
  for (std::size_t i = 0; i < model::kTrafficLatencyBounds.size(); ++i) {
    left -= counts[i];
    if (left <= 0) return model::kTrafficLatencyBounds[i];
  }
  return model::kTrafficLatencyBounds.back();
}

// Past the last bucket if the usual calls are so slow that nothing can be slower.
std::size_t first_slow_bucket(const LatencyCounts& usual) {
  const double limit = std::max(kSlowFloorSeconds, 2 * quantile_bound(usual, 0.95F));
  const auto& bounds = model::kTrafficLatencyBounds;
  return static_cast<std::size_t>(std::ranges::lower_bound(bounds, limit) - bounds.begin()) + 1;
}

struct SlowSibling {
  float share = 0;  // of that instance's calls
  std::size_t bucket = 0;
};

SlowSibling slowest_sibling(const model::PairCounts& pair, const LatencyCounts& all) {
  SlowSibling slowest;
  for (const model::TrafficSlice& slice : pair.slices) {
    if (!slice_is(slice, model::TrafficDimension::Instance)) continue;
    const LatencyCounts own = slice_latencies(slice);
    LatencyCounts others{};
    for (std::size_t i = 0; i < all.size(); ++i) others[i] = std::max(0.0F, all[i] - own[i]);
    if (calls_from_bucket(others, 0) < 5) continue;
    const std::size_t bucket = first_slow_bucket(others);
    const float slow = calls_from_bucket(own, bucket);
    if (slow < 2) continue;
    const float share = slow / calls_from_bucket(own, 0);
    if (share > slowest.share) slowest = {share, bucket};
  }
  return slowest;
}

bool is_restart_reason(const model::TrafficSlice& slice) {
  return slice_is(slice, model::TrafficDimension::Reason) &&
         kRestartReasons.contains(enum_from_text<ReasonCode>(slice.value));
}

// Released agents report no reasons, so their failures get the benefit of the doubt.
bool fails_like_restart(const model::PairCounts& pair, float errors) {
  float count = 0;
  for (const model::TrafficSlice& slice : pair.slices) {
    if (is_restart_reason(slice)) count += static_cast<float>(slice.errors);
  }
  return pair.slices.empty() || count * 2 >= errors;
}

std::uint8_t extend_run(std::uint8_t steps, bool continues) {
  return static_cast<std::uint8_t>(continues ? std::min(steps + 1, 100) : 0);
}

}  // namespace

void PairWindow::Episode::add_bad(const CallTally& step, SymptomKind kind, WallTime start) {
  const bool begins = streak == 0 && !active;
  if (begins) since = start;
  previous = begins ? CallTally{} : last;
  last = step;
  latest = start;
  streak_bad += static_cast<float>(bad_calls(kind, step));
  if (streak < UINT16_MAX) ++streak;
  good_steps = 0;
  good_calls = 0;
}

bool PairWindow::Episode::add_good(const CallTally& step, SymptomKind kind, bool flowing) {
  streak = 0;
  streak_bad = 0;
  if (!active) return false;
  ++good_steps;
  good_calls += step.calls;
  // Good calls prove a recovery only if several of them would have been bad before.
  const double share = (bad_calls(kind, last) + bad_calls(kind, previous)) / (last.calls + previous.calls);
  // A pool opens few connections, so its data has to serve as the proof.
  const bool proven = good_calls * share >= (critical ? 2 : 6) || good_steps >= kPastSteps ||
                      (flowing && (step.calls == 0 || share >= 0.5));
  if (good_steps < 2 || !proven) return false;
  active = false;
  critical = false;
  return true;
}

void PairWindow::add(const model::PairCounts& pair, WallTime start, bool keep_slices) {
  CallTally step;
  step.calls = pair_column(pair, model::TrafficColumn::Calls);
  step.errors = std::min(step.calls, pair_column(pair, model::TrafficColumn::Errors));
  track_flow(pair, step);
  if (step.calls <= 0 && !flow_.works()) return;
  for (const model::TrafficSlice& slice : pair.slices) {
    if (slice_is(slice, model::TrafficDimension::Instance)) step.retried += static_cast<float>(slice.retried);
  }
  if (step.errors > 0) {
    const bool was_restart_like = std::exchange(restart_like_, fails_like_restart(pair, step.errors));
    // Another kind of failure is a new incident, even if the last has not cleared.
    if (errors_.critical && was_restart_like != restart_like_ && step.error_share() >= 0.1)
      errors_.since = start;
  }

  const std::size_t slow_bucket = judge_latency(pair, step, start);
  track_avoided(pair, step, slow_bucket, start);
  if (keep_slices || !outages_.empty()) track_outages(pair, step, start);
  judge_errors(step, start);
  judge_retries(pair, step, start);

  const bool outage =
      std::ranges::any_of(outages_, [&](const Outage& known) { return known.latest == start; });
  if (outage) last_outage_ = step;
  if (errors_.streak > 0 || slow_.streak > 0 || retries_.streak > 0 || outage) {
    if (keep_slices || !slices_.empty()) keep_evidence(pair, step, slow_bucket);
  } else if (!errors_.active && !slow_.active && !retries_.active) {
    usual_calls_ = usual_calls_ == 0 ? step.calls : 0.8F * usual_calls_ + 0.2F * step.calls;
    if (outages_.empty()) {
      slices_ = std::vector<SliceTally>();
      weighted_ = {};
    }
  }
  last_step_ = start;
  last_calls_ = step.calls;
}

void PairWindow::track_flow(const model::PairCounts& pair, const CallTally& step) {
  using model::TrafficColumn;
  if (pair_column(pair, TrafficColumn::Requests) > 0)
    http_ = true;
  else if (step.calls > step.errors)
    http_ = false;
  if (http_) {
    flow_ = {};
    return;
  }
  flow_.add({.sent = pair_column(pair, TrafficColumn::Sent),
             .received = pair_column(pair, TrafficColumn::Received),
             .only_closes = step.calls == 0 && pair_column(pair, TrafficColumn::Connections) > 0});
}

bool PairWindow::end_step(WallTime start) {
  flow_.end_step(start);
  idle_steps_ = static_cast<std::uint16_t>(last_step_ == start ? 0 : idle_steps_ + 1);
  if (idle_steps_ == (last_calls_ >= kBusyCalls ? kBusyIdleSteps : kQuietIdleSteps)) {
    errors_ = {};
    slow_ = {};
    retries_ = {};
    past_ = {};
    avoided_.reset();
    outages_ = std::vector<Outage>();
    slices_ = std::vector<SliceTally>();
    weighted_ = {};
    outage_steps_ = 0;
    high_error_steps_ = 0;
    high_slow_steps_ = 0;
  }
  return idle_steps_ < kForgetPairSteps || flow_.unresponsive();
}

void PairWindow::judge_errors(const CallTally& step, WallTime start) {
  std::shift_right(past_.begin(), past_.end(), 1);
  past_[0] = {step.calls, step.errors};
  const double share = step.error_share();
  high_error_steps_ = extend_run(high_error_steps_, share >= (restart_like_ ? 0.25 : 0.02));
  const bool straggler = errors_.active && share < errors_.last.error_share() / 10;
  if (share < 0.005 || straggler) {
    outage_steps_ = 0;
    if (errors_.add_good(step, SymptomKind::Errors, flow_.works())) {
      past_ = {};
      retries_ = {};
      // After an outage of the whole service, instances may still be ejected although they work.
      if (errors_.previous.error_share() >= 0.8 || step.calls == 0) outages_.clear();
    }
    return;
  }
  // A sharp rise is a new incident, which earlier stray errors must not backdate.
  if (!errors_.critical && share >= 0.1 && errors_.last.error_share() < 0.05) errors_.since = start;
  if (errors_.critical && errors_.good_calls >= kBusyCalls) errors_.since = start;  // after a clean step
  errors_.add_bad(step, SymptomKind::Errors, start);
  // Callers that wait for failures complete fewer calls, so the missing successes count too.
  float lost = 1 - (step.calls - step.errors) / std::max(step.calls, usual_calls_);
  // A pool connects mostly while its destination is down, which would exaggerate a brief restart.
  if (usual_calls_ < kBusyCalls) lost = std::min(lost, flow_.missing_share());
  outage_steps_ = share < 0.1 ? 0 : outage_steps_ + lost;

  const Outage* outage = confirmed_outage();
  const bool down =
      (share >= 0.5 && outage_steps_ >= kRestartSteps) || (outage != nullptr && outage->latest == start);
  const bool frequent = !restart_like_ && share >= 0.1 && step.errors >= 3 && errors_.streak_bad >= 6;
  const bool repeated = high_error_steps_ >= 3 && errors_.streak_bad >= 6;
  if (errors_.streak >= 2 && errors_.streak_bad >= 3 && (down || frequent || repeated)) {
    errors_.active = true;
    errors_.critical = errors_.critical || (share >= 0.1 && step.errors + errors_.previous.errors >= 3);
  } else if (!errors_.active && has_lasting_errors()) {
    errors_.active = true;
    const auto oldest =
        std::find_if(past_.rbegin(), past_.rend(), [](PastStep past) { return past.errors > 0; });
    errors_.since = start - model::kTrafficStep * (past_.rend() - oldest - 1);
  }
  if (share < 0.05 && errors_.previous.error_share() < 0.05) errors_.critical = false;
}

bool PairWindow::has_lasting_errors() const {
  const float limit = restart_like_ ? 0.05F : 0.01F;
  PastStep total;
  int steps = 0;
  for (const PastStep past : past_) {
    total.calls += past.calls;
    total.errors += past.errors;
    if (past.errors > 0 && past.errors >= limit * past.calls) ++steps;
  }
  return steps >= (restart_like_ ? 9 : 6) && total.errors >= 8 && total.errors >= limit * total.calls;
}

// Retries are how the mesh absorbs restarts, so those do not count.
void PairWindow::judge_retries(const model::PairCounts& pair, const CallTally& step, WallTime start) {
  float retried = step.retried;
  for (const model::TrafficSlice& slice : pair.slices) {
    if (is_restart_reason(slice)) retried -= static_cast<float>(slice.retried);
  }
  if (retried <= 0 || retried < 0.05F * step.calls) {
    retries_.add_good(step, SymptomKind::Retried, flow_.works());
    return;
  }
  retries_.add_bad(step, SymptomKind::Retried, start);
  if (retries_.streak >= 3 && retries_.streak_bad >= 6) retries_.active = true;
}

std::size_t PairWindow::judge_latency(const model::PairCounts& pair, CallTally& step, WallTime start) {
  Buckets counts{};
  for (std::size_t i = 0; i < counts.size(); ++i)
    counts[i] = pair_column(pair, model::TrafficColumn::Latency + i);
  const float timed = calls_from_bucket(counts, 0);
  if (slow_.active && start - slow_.since > kSlowBecomesUsual) {
    baseline_ = {};
    baseline_steps_ = 0;
    slow_ = {};
  }
  const bool has_baseline = baseline_steps_ >= 2 && calls_from_bucket(baseline_, 0) >= 20;
  std::size_t bucket = has_baseline ? first_slow_bucket(baseline_) : counts.size();
  const SlowSibling sibling = slowest_sibling(pair, counts);
  if (sibling.share >= 0.3F) bucket = std::min(bucket, sibling.bucket);
  step.slow = std::min(step.calls, calls_from_bucket(counts, bucket));
  const float share = timed > 0 ? step.slow / timed : 0;
  high_slow_steps_ = extend_run(high_slow_steps_, share >= 0.5F || (share >= 0.2F && step.slow >= 3));
  if (step.errors > 0) errors_.p99 = static_cast<float>(quantile_bound(counts, 0.99F));

  if (sibling.share >= 0.3F || share >= 0.5F || (share >= 0.1F && step.slow >= 2)) {
    slow_.add_bad(step, SymptomKind::Slow, start);
    slow_.p99 = static_cast<float>(quantile_bound(counts, 0.99F));
    slow_above_ = static_cast<float>(model::kTrafficLatencyBounds[bucket - 1]);
    const bool strong = share >= 0.7F || sibling.share >= 0.8F;
    if (slow_.streak >= 2 && slow_.streak_bad >= 5 && (strong || high_slow_steps_ >= 3)) slow_.active = true;
  } else {
    slow_.add_good(step, SymptomKind::Slow);
  }
  if (timed > 0 && !slow_.active && slow_.streak == 0 && step.error_share() < 0.1) {
    const float weight = share < 0.05F ? 1 : 0.1F;
    for (std::size_t i = 0; i < counts.size(); ++i)
      baseline_[i] = baseline_[i] * (1 - 0.02F * weight) + counts[i] * weight;
    baseline_steps_ = extend_run(baseline_steps_, true);
  }
  return bucket;
}

// The load balancer soon avoids a slow instance, which leaves only a rare slow call as evidence.
void PairWindow::track_avoided(const model::PairCounts& pair, const CallTally& step, std::size_t slow_bucket,
                               WallTime start) {
  if (avoided_ != nullptr) {
    avoided_->calls += step.calls;
    if (start - avoided_->latest > model::kTrafficStep * kEjectionSteps) avoided_.reset();
  }
  const auto is_instance = [](const auto& slice) {
    return slice_is(slice, model::TrafficDimension::Instance) && slice.value != model::kOtherSlices;
  };
  const auto instances = static_cast<float>(std::ranges::count_if(pair.slices, is_instance));
  for (const model::TrafficSlice& slice : pair.slices) {
    if (!is_instance(slice) || slice.calls == 0) continue;
    const float slow = calls_from_bucket(slice_latencies(slice), slow_bucket);
    if (avoided_ != nullptr && avoided_->instance == slice.value) {
      avoided_->slow += slow;
      avoided_->latest = start;
      if (slow < static_cast<float>(slice.calls)) avoided_.reset();
    }
    if (avoided_ == nullptr && slow > 0 && slow == step.slow && instances > 1) {
      const auto above = static_cast<float>(model::kTrafficLatencyBounds.at(slow_bucket - 1));
      avoided_ = std::make_unique<AvoidedInstance>(
          AvoidedInstance{slice.value, start, start, step.calls, 1, instances, above});
    }
  }
}

Symptom PairWindow::describe_avoided() const {
  Symptom out;
  out.kind = SymptomKind::Slow;
  out.instance_outage = true;
  out.recovering = true;
  out.since = avoided_->since;
  out.latest = avoided_->latest;
  out.recent = {.calls = avoided_->calls, .slow = avoided_->slow};
  out.slow_above = avoided_->slow_above;
  out.weighted = out.recent;
  const std::string host = split_instance(avoided_->instance).first;
  out.slices = {{model::TrafficDimension::Instance, avoided_->instance, avoided_->slow, 0, 0, avoided_->slow},
                {model::TrafficDimension::Host, host, avoided_->slow, 0, 0, avoided_->slow}};
  return out;
}

void PairWindow::track_outages(const model::PairCounts& pair, const CallTally& step, WallTime start) {
  using model::TrafficDimension;
  const auto instances = std::ranges::count_if(
      pair.slices, [](const auto& slice) { return slice_is(slice, TrafficDimension::Instance); });
  for (Outage& outage : outages_) ++outage.unseen;
  for (const model::TrafficSlice& slice : pair.slices) {
    const bool instance = slice_is(slice, TrafficDimension::Instance);
    if ((!instance && !slice_is(slice, TrafficDimension::CallerHost)) || slice.value == model::kOtherSlices)
      continue;
    const TrafficDimension dimension = instance ? TrafficDimension::Instance : TrafficDimension::CallerHost;
    auto found = std::ranges::find_if(outages_, [&](const Outage& known) {
      return known.dimension == dimension && known.value == slice.value;
    });
    const auto failures = static_cast<float>(slice.errors + (instance ? slice.retried : 0));
    const auto successes = static_cast<float>(slice.calls - std::min(slice.calls, slice.errors));
    float down = failures / std::max(1.0F, failures + successes);
    // An ejected instance gets few attempts, so compare its successes with an even share of the calls.
    if (instance && failures > 0)
      down = std::max(down, 1 - successes * static_cast<float>(instances) / std::max(1.0F, step.calls));
    if (down < 0.1F) {
      if (found != outages_.end() && successes > 0) outages_.erase(found);
      continue;
    }
    if (found == outages_.end()) {
      if (outages_.size() >= kPairOutagesMax) continue;
      found = outages_.insert(found, Outage{dimension, slice.value, start, start});
    }
    found->latest = start;
    found->steps += down + static_cast<float>(successes == 0 ? std::max(0, found->unseen - 1) : 0);
    found->unseen = 0;
    found->failures += failures;
    if (successes == 0 &&
        found->steps >= (restart_like_ || slice.errors == 0 ? kInstanceRestartSteps : 1.05F) &&
        found->failures >= 3)
      found->confirmed = true;
  }
  std::erase_if(outages_, [](const Outage& outage) {
    return outage.unseen >= (outage.confirmed ? kEjectionSteps : 3);
  });
  if (outages_.empty()) outages_.shrink_to_fit();
}

void PairWindow::keep_evidence(const model::PairCounts& pair, const CallTally& step,
                               std::size_t slow_bucket) {
  // Earlier steps fade as soon as there are enough new bad calls to go by.
  const float earlier = weighted_.errors + weighted_.retried + weighted_.slow;
  const float wanted = std::max(6.0F, (step.errors + step.retried + step.slow) / 8);
  const float weight = earlier > wanted ? wanted / earlier : 1;
  const auto fade = [weight](auto& tally) {
    tally.calls *= weight;
    tally.errors *= weight;
    tally.retried *= weight;
    tally.slow *= weight;
  };
  fade(weighted_);
  for (SliceTally& slice : slices_) fade(slice);
  std::erase_if(slices_, [](const SliceTally& slice) { return slice.calls + slice.retried < 0.01F; });
  weighted_.add(step);
  for (const model::TrafficSlice& slice : pair.slices) {
    if (slice.dimension > static_cast<std::uint32_t>(model::TrafficDimension::CallerHost)) continue;
    add_slice(slices_,
              {static_cast<model::TrafficDimension>(slice.dimension), slice.value,
               static_cast<float>(slice.calls), static_cast<float>(slice.errors),
               static_cast<float>(slice.retried), calls_from_bucket(slice_latencies(slice), slow_bucket)});
  }
}

const PairWindow::Outage* PairWindow::confirmed_outage() const {
  const auto found = std::ranges::find_if(outages_, &Outage::confirmed);
  return found == outages_.end() ? nullptr : &*found;
}

Symptom PairWindow::describe(const Episode& episode, SymptomKind kind) const {
  Symptom out;
  out.kind = kind;
  out.confirmed = episode.active;
  out.ended = !episode.active && episode.streak == 0;
  out.critical = episode.critical;
  out.restart_like = kind == SymptomKind::Errors && restart_like_;
  out.tcp = !http_;
  out.recovering = episode.streak == 0;
  out.since = episode.since;
  out.latest = episode.latest;
  out.recent = episode.last;
  out.recent.add(episode.previous);
  out.p99 = episode.p99;
  out.usual_p99 = baseline_steps_ >= 2 ? quantile_bound(baseline_, 0.99F) : 0;
  out.slow_above = slow_above_;
  out.weighted = weighted_;
  out.slices = slices_;
  return out;
}

std::vector<Symptom> PairWindow::symptoms() const {
  std::vector<Symptom> found;
  const Outage* outage = confirmed_outage();
  if (outage != nullptr && outage->dimension == model::TrafficDimension::Instance && !errors_.active) {
    const bool retries = weighted_.retried > weighted_.errors;
    Symptom& out =
        found.emplace_back(describe(errors_, retries ? SymptomKind::Retried : SymptomKind::Errors));
    out.confirmed = true;
    out.ended = false;
    out.instance_outage = true;
    out.restart_like = retries || restart_like_;
    out.since = outage->since;
    out.latest = outage->latest;
    if (retries || errors_.latest != outage->latest) out.recent = last_outage_;
    // Attempts that time out make their calls slow, so those calls are not a separate symptom.
    CallTally slow = slow_.last;
    slow.add(slow_.previous);
    if (slow_.active && slow.slow >= 2 * (slow.errors + slow.retried))
      found.push_back(describe(slow_, SymptomKind::Slow));
  } else if (slow_.active && !errors_.critical) {
    found.push_back(describe(slow_, SymptomKind::Slow));
  } else if (errors_.active) {
    found.push_back(describe(errors_, SymptomKind::Errors));
  } else if (retries_.active) {
    found.push_back(describe(retries_, SymptomKind::Retried));
  } else if (avoided_ != nullptr && avoided_->slow >= 3 &&
             avoided_->calls >= 8 * avoided_->slow * avoided_->instances) {
    found.push_back(describe_avoided());
  } else {
    // An episode that has ended still explains the callers that take longer to prove their recovery.
    if (errors_.last.errors > 0 && last_step_ - errors_.latest <= kEchoLasts)
      found.push_back(describe(errors_, SymptomKind::Errors));
    if (slow_.last.slow > 0 && last_step_ - slow_.latest <= kEchoLasts)
      found.push_back(describe(slow_, SymptomKind::Slow));
  }
  return found;
}

bool PairWindow::stalled() const {
  return (http_ || flow_.silent()) && usual_calls_ >= kBusyCalls && idle_steps_ < kQuietIdleSteps &&
         (idle_steps_ > 0 || last_calls_ < usual_calls_ / 5);
}

}  // namespace mesh::server
