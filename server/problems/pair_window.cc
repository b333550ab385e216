#include "server/problems/pair_window.h"

namespace mesh::server {
namespace {

using model::TrafficColumn;
using model::TrafficDimension;

// Raises a symptom if `bad_steps` of the last `steps` were bad, with this share and number of bad calls.
struct HarmRule {
  SymptomKind kind;
  bool restart_like;
  std::size_t steps;
  std::size_t bad_steps;
  double share;
  double count;
};
constexpr HarmRule kHarmRules[] = {
    {SymptomKind::Errors, false, 2, 2, 0.1, 6},   {SymptomKind::Errors, false, 3, 3, 0.02, 6},
    {SymptomKind::Errors, false, 12, 6, 0.01, 8}, {SymptomKind::Errors, true, 4, 4, 0.05, 6},
    {SymptomKind::Slow, false, 2, 2, 0.7, 5},     {SymptomKind::Slow, false, 3, 3, 0.2, 6},
    {SymptomKind::Slow, false, 12, 9, 0.1, 12},   {SymptomKind::Retried, false, 3, 3, 0.05, 6}};
constexpr Duration kLastingPeriod = minutes(2);
constexpr double kLastingCallsMin = 6;  // bad ones

constexpr float kRestartSteps = 1.55F;  // one outage of up to 15 s may be a restart
constexpr float kInstanceRestartSteps = 1.45F;
constexpr int kEjectionSteps = 8;  // an ejected instance is tried at least once a minute
constexpr float kBusyCalls = 10;   // per step
constexpr std::uint32_t kBusyIdleSteps = 3;
constexpr std::uint32_t kQuietIdleSteps = 30;
constexpr std::uint32_t kBusyStepsMax = 8640;
constexpr Duration kChangeBecomesUsual = hours(24);
constexpr Duration kUnreportedPairHeld = minutes(5);
constexpr std::uint8_t kHangSteps = 3;
constexpr std::size_t kPairOutliersMax = 8;
constexpr std::size_t kPairFlowsMax = 33;
constexpr std::uint8_t kHighMeanSteps = 4;
constexpr float kSlowTurnFloor = 0.1F;  // seconds

// A blocking read waits all the time, or takes the place of turns. A slow service still gets its requests.
bool may_be_blocking_reads(const HopChange& change) {
  const auto& [before, now] = change;
  const float waiting = now.per_second(now.waited) - before.per_second(before.waited);
  const bool whole = waiting > 0.9F && std::abs(waiting - std::round(waiting)) < 0.02F;
  return whole || before.mean() >= kSlowTurnFloor ||
         now.per_second(now.timed) < before.per_second(before.timed) / 2;
}

// Slices have no histogram of turns. Their added time is therefore counted as turns of the slowest slice's
// length.
Breakdown break_down_turns(const model::PairCounts& pair, const HopChange& change, bool slower, bool fails) {
  const float usual = change.before.mean();
  float slowest = change.now.mean();
  for (const model::TrafficSlice& slice : pair.slices)
    slowest = std::max(slowest, HopTally::of_slice(slice).mean());
  const auto tally = [&](const HopTally& part) {
    const float count = std::max(1.0F, part.timed);
    const float slow = slower ? count * std::max(0.0F, part.mean() - usual) / (slowest - usual) : 0;
    return CallTally{count, fails ? part.error_replies : 0, 0, slow};
  };
  Breakdown step{tally(change.now), {}};
  for (const model::TrafficSlice& slice : pair.slices) {
    const HopTally part = HopTally::of_slice(slice);
    if (part.is_timed() && slice.dimension <= static_cast<std::uint32_t>(TrafficDimension::CallerHost))
      step.slices.push_back({tally(part), static_cast<TrafficDimension>(slice.dimension), slice.value});
  }
  return step;
}

}  // namespace

bool PairWindow::may_lack_reports(const model::PairCounts& pair, WallTime start) const {
  if (idle_steps > 0 || start - now_ > kUnreportedPairHeld || pair_column(pair, TrafficColumn::Errors) > 0)
    return false;
  const float count = pair_column(pair, turns.usual > 0 ? TrafficColumn::Turns : TrafficColumn::Calls);
  return pair.counts.empty() || count * 2 < load().usual;
}

void PairWindow::add(const model::PairCounts& pair, WallTime start, bool keep_slices) {
  now_ = start;
  const float count = pair_column(pair, TrafficColumn::Calls);
  const float bytes = pair_column(pair, TrafficColumn::Received);
  if (pair_column(pair, TrafficColumn::Requests) > 0)
    http = true;
  else if (count > pair_column(pair, TrafficColumn::Errors) || pair_column(pair, TrafficColumn::Turns) > 0)
    http = false;
  // A pool opens few connections, so its data has to show that it works.
  const bool one_way = flows_[0].second.usual().received == 0 && pair_column(pair, TrafficColumn::Sent) > 0;
  const bool flowing = !http && (bytes > 0 || one_way);
  accept_lasting_changes();
  HopTally measured = HopTally::of_step(pair);
  if (count > 0 || flowing) {
    measured.errors = add_calls(pair, start, flowing, keep_slices);
    idle_steps = 0;
  } else if (++idle_steps == (past_[0].second.calls >= kBusyCalls ? kBusyIdleSteps : kQuietIdleSteps)) {
    for (Episode& course : episodes_)
      course.raised = course.critical = false, course.streak = 0, course.cleared = start;
    outliers_ = std::vector<Outlier>();
    outage_steps_ = 0;
  }
  const bool long_polls = latency_.has_long_polls();
  if (std::exchange(omits_long_polls_, long_polls) != long_polls) history = {};
  if (long_polls) {
    const HopTally prompt = latency_.without_long_polls(pair).now;
    std::tie(measured.timed, measured.waited) = std::tie(prompt.timed, prompt.waited);
  }
  add_turns(pair, {history.before(start - high_mean_steps_ * model::kTrafficStep), measured}, keep_slices);
  history.add(start, measured);
  // A caller rarely begins at the start of a step, so the second step may correct its usual rate.
  if (std::exchange(first_step_, calls.usual == 0) && count > calls.usual) calls.usual = 0;
  calls.add(count, 1.7F, http ? kBusyCalls : kBusyCalls / 2, start);
  turns.add(http ? 0 : measured.timed, 1.7F, kBusyCalls, start);
  if (flowing || count * 20 > busy_calls_ || ++quiet_steps > std::max(kQuietIdleSteps, busy_steps)) {
    const bool steady = std::exchange(quiet_steps, 0) == 0 && calls.usual >= kBusyCalls / 2;
    busy_calls_ = calls.usual;
    busy_steps = steady ? std::min(busy_steps + 1, kBusyStepsMax) : 0;
  }
  track_flows(pair, start);
  bool needed = !outliers_.empty();
  for (const SymptomKind kind : {Errors, Slow, Retried}) {
    Episode& course = episode(kind);
    course.lasting = course.persistent && kind != Retried ? lasting_share(kind, start) : 0;
    const bool echoes = start - course.latest <= kLastingPeriod && course.last.error_share() >= 0.1;
    needed = needed || course.confirmed() || course.streak > 0 || echoes;
  }
  if (!needed) bad_calls_ = {};
  if (start - last_odd_turn_ > kLastingPeriod) odd_turns_ = {};
}

// Only latency and a moderate share of 4xx can become usual. Errors have no baseline.
void PairWindow::accept_lasting_changes() {
  const Episode& errors = episode(Errors);
  const Episode& slow = episode(Slow);
  if (slow.confirmed() && now_ - slow.since > kChangeBecomesUsual && !errors.confirmed()) {
    latency_ = {};
    history = {};
  }
  if (errors.confirmed() && now_ - errors.since > kChangeBecomesUsual && errors.last.error_share() < 0.5)
    statuses = {};
}

// Returns whether the mean time has been high for long enough to count, and then raises the symptom.
bool PairWindow::is_mean_slow(bool high) {
  Episode& slow = episode(Slow);
  high_mean_steps_ =
      static_cast<std::uint8_t>(high ? std::min<int>(high_mean_steps_ + 1, kHighMeanSteps) : 0);
  if (high_mean_steps_ == kHighMeanSteps && !slow.raised) {
    slow.raised = true;
    const WallTime first = now_ - (kHighMeanSteps - 1) * model::kTrafficStep;
    if (slow.lasting == 0) slow.since = slow.streak > 0 ? std::min(slow.since, first) : first;
  }
  return high && slow.raised;
}

void PairWindow::add_turns(const model::PairCounts& pair, const HopChange& change, bool keep_slices) {
  const auto& [before, now] = change;
  if (!http && now.timed > 0) {
    const bool high = before.steps >= 6 && before.timed >= 20 && change.is_slower(5, kSlowTurnFloor);
    blocking_steps_ = static_cast<std::uint8_t>(
        high ? std::min(blocking_steps_ + (may_be_blocking_reads(change) ? 1 : 0), 2) : 0);
    const bool slow = is_mean_slow(high && (episode(Slow).raised || blocking_steps_ < 2));
    judge(Slow, {now.timed, 0, 0, slow ? now.timed : 0}, slow, false, 0);
  }
  const bool slower = change.is_slower(2, 0.005F);
  const bool fails = change.added_error_replies() > 0;
  if ((!slower && !fails) || !(keep_slices || odd_turns_.slices.capacity() > 0)) return;
  odd_turns_.add_step(break_down_turns(pair, change, slower, fails));
  last_odd_turn_ = now_;
}

void PairWindow::track_flows(const model::PairCounts& pair, WallTime start) {
  using enum model::SliceCount;
  const auto is_instance = [](const auto& slice) {
    return slice_is(slice, TrafficDimension::Instance) && slice.value != model::kOtherSlices;
  };
  // One connection cannot be told from a consumer that waits for work, and a goodbye expects no response.
  const float count = pair_column(pair, TrafficColumn::Calls);
  const bool only_closes = count == 0 && pair_column(pair, TrafficColumn::Connections) > 0;
  std::vector<ResponseFlow::Step> steps(flows_.size());
  steps[0] = {http || only_closes ? 0 : pair_column(pair, TrafficColumn::Sent),
              http ? count : pair_column(pair, TrafficColumn::Received), 0, http};
  const bool pooled = !http && std::ranges::count_if(pair.slices, is_instance) > 1;
  for (const model::TrafficSlice& slice : pair.slices) {
    if (!is_instance(slice)) continue;
    steps[0].stuck += slice_extra(slice, Stuck);
    std::size_t at = 1;
    while (at < flows_.size() && flows_[at].first != slice.value) ++at;
    if (at == flows_.size() && (!pooled || at == kPairFlowsMax)) continue;
    if (at == flows_.size()) flows_.emplace_back(slice.value, ResponseFlow()), steps.emplace_back();
    steps[at] = {slice_extra(slice, Sent), slice_extra(slice, Received), slice_extra(slice, Stuck)};
  }
  if (steps[0].stuck > stuck_.to && hang_steps_ < kHangSteps) ++hang_steps_;
  stuck_.add(steps[0].stuck, 3, 2, start);
  float late = -pair_column(pair, TrafficColumn::Errors);
  for (std::size_t i = 0; i < model::kTrafficLatencyBounds.size(); ++i)
    if (model::kTrafficLatencyBounds[i] >= 5) late += pair_column(pair, TrafficColumn::Latency + i + 1);
  if (!http || stuck_.rise.until != start || late > 0 || statuses.successes() == 0) hang_steps_ = 0;
  if (steps[0].stuck < 2) steps[0].stuck = 0;
  for (std::size_t i = 0; i < flows_.size(); ++i) flows_[i].second.add(steps[i], start);
  if (flows_.size() == kPairFlowsMax && steps.back().received + steps.back().stuck == 0) flows_.resize(1);
}

float PairWindow::add_calls(const model::PairCounts& pair, WallTime start, bool flowing, bool keep_slices) {
  const Episode& errors = episode(Errors);
  const Episode& slow = episode(Slow);
  CallTally step{.calls = pair_column(pair, TrafficColumn::Calls)};
  step.errors = std::min(step.calls, pair_column(pair, TrafficColumn::Errors));
  const float failures = statuses.add(pair, step.calls - step.errors, step.errors, step.error_share() < 0.1);
  LatencyBaseline::Verdict latency = latency_.judge(pair, slow.raised || high_mean_steps_ > 1);
  const bool mean_slow = http && is_mean_slow(latency.mean_bucket > 0);
  if (mean_slow) latency.count_from(latency.mean_bucket);
  step.errors += failures;
  const float hung = hang_steps_ == kHangSteps ? std::min(1.0F, step.calls / stuck_.to) : 0;  // a weight
  step.slow = std::min(step.calls, latency.slow + hung * stuck_.to);

  float unsuccessful = 0;
  CallTally restarts;  // retries are how the mesh absorbs a restart, so those do not count
  for (const model::TrafficSlice& slice : pair.slices) {
    if (slice_is(slice, TrafficDimension::Status)) unsuccessful += unsuccessful_calls(slice);
    if (slice_is(slice, TrafficDimension::Instance)) step.retried += static_cast<float>(slice.retried);
    if (slice_is(slice, TrafficDimension::Reason) && failure_reason(slice.value).has(ReasonTrait::Restart))
      restarts.add({0, static_cast<float>(slice.errors), static_cast<float>(slice.retried), 0});
  }
  // Released agents report no reasons, so their failures get the benefit of the doubt.
  const bool restart_like = pair.slices.empty() || restarts.errors * 2 >= step.errors;
  // Another kind of failure is a new incident, even if the last has not cleared.
  const bool changed = step.errors > 0 && std::exchange(restart_like_, restart_like) != restart_like;
  if (changed && step.error_share() >= 0.1 && (errors.critical || errors.streak == 0))
    episode(Errors).since = start, bad_calls_ = {};
  const float retried = std::max(0.0F, step.retried - restarts.retried);
  std::shift_right(past_.begin(), past_.end(), 1);
  past_[0] = {start, {step.calls, step.errors, retried, step.slow}};

  const auto is_open = [](const Episode& course) { return course.raised || course.streak > 0; };
  const bool fresh = outliers_.empty() && std::ranges::none_of(episodes_, is_open);
  std::vector<SliceTally> slices;
  for (const model::TrafficSlice& slice : pair.slices) {
    if (step.errors + step.retried + step.slow == 0 && fresh) break;
    if (slice.dimension > static_cast<std::uint32_t>(TrafficDimension::CallerHost)) continue;
    const float added = failures > 0 ? unsuccessful_calls(slice) * failures / unsuccessful : 0;
    const float late = calls_from_bucket(slice.latencies, latency.bucket) +
                       hung * slice_extra(slice, model::SliceCount::Stuck);
    const CallTally tally{static_cast<float>(slice.calls), static_cast<float>(slice.errors) + added,
                          static_cast<float>(slice.retried), std::min(step.slow, late)};
    slices.push_back({tally, static_cast<TrafficDimension>(slice.dimension), slice.value});
  }
  if (keep_slices || !outliers_.empty()) track_outliers(slices, step, start);
  const float p99 = quantile_bound(latency.counts, 0.99F);
  const bool is_slow =
      step.slow > 0 && (mean_slow || step.slow >= (step.slow >= 2 ? 0.1F : 0.5F) * step.calls);
  if (step.slow > 0) slow_above_ = latency.slow > 0 ? model::kTrafficLatencyBounds.at(latency.bucket - 1) : 5;
  if (http) judge(Slow, step, is_slow, false, p99);
  judge(Retried, step, retried > 0 && retried >= 0.05F * step.calls, flowing, p99);
  judge(Errors, step, step.error_share() >= 0.01, flowing, p99);
  judge_outage(
      step,
      1 - pair_column(pair, TrafficColumn::Received) / std::max(1.0F, flows_[0].second.usual().received),
      start);
  if (!slow.confirmed() && slow.streak == 0 && step.error_share() < 0.1 && high_mean_steps_ == 0)
    latency_.learn(pair, latency);

  const auto is_current = [start](const auto& course) { return course.latest == start; };
  const bool outlier = std::ranges::any_of(outliers_, is_current);
  if (outlier) last_outlier_ = step;
  if (!outlier && std::ranges::none_of(episodes_, is_current)) return step.errors;
  const bool keep = keep_slices || bad_calls_.slices.capacity() > 0;
  if (fresh && errors.lasting == 0) bad_calls_ = {};
  if (keep) bad_calls_.add_step({step, std::move(slices)});
  return step.errors;
}

void PairWindow::judge(SymptomKind kind, const CallTally& step, bool bad, bool flowing, float p99) {
  Episode& course = episode(kind);
  if (!bad) {
    course.streak = 0;
    course.good_steps = static_cast<std::uint16_t>(std::min(course.good_steps + 1, 100));
    course.good_calls += step.calls;
    if (!course.raised || course.good_steps < 2) return;
    // Good calls prove a recovery only if several of them would have been bad before.
    const double share = (bad_calls(kind, course.last) + bad_calls(kind, course.previous)) /
                         (course.last.calls + course.previous.calls);
    if (course.good_calls * share < (course.critical ? 2 : 6) && course.good_steps < kPastSteps &&
        !(flowing && (step.calls == 0 || share >= 0.5)))
      return;
    course.raised = course.critical = false;
    course.cleared = now_;
    // After an outage of the whole service, instances may still be ejected although they work.
    if (course.previous.error_share() >= 0.8 || step.calls == 0) outliers_.clear();
    return;
  }
  // Neither stray errors nor an outage that has ended may backdate a new incident.
  const bool begins = course.streak == 0 && !course.raised;
  const double earlier = std::max(course.last.error_share(), course.previous.error_share());
  const bool sharp = step.error_share() >= std::max(0.1, 5 * earlier) && earlier < 0.05 && !course.critical;
  // At a low share of errors, a step without any is no pause.
  const bool by_chance =
      kind == Errors && course.good_steps == 1 && earlier >= 0.05 && earlier * course.good_calls < 6;
  const bool recurs = by_chance || (course.lasting > 0 && course.good_steps < kPastSteps / 2);
  if (((begins || (course.critical && course.good_calls >= kBusyCalls)) && !recurs) ||
      (sharp && kind == Errors))
    course.since = now_;
  const Duration gap = now_ - course.latest;
  const bool unbroken = course.latest != WallTime() && course.good_steps == 0;  // however rare the calls are
  course.persistent = (gap <= kLastingPeriod + model::kTrafficStep || unbroken) &&
                      (course.persistent || gap > model::kTrafficStep || course.streak + 1U >= kPastSteps);
  course.previous = begins ? CallTally{} : course.last;
  course.last = step;
  course.latest = now_;
  course.p99 = p99;
  course.streak = static_cast<std::uint16_t>(std::min(course.streak + 1, 100));
  course.good_calls = course.good_steps = 0;
  for (const HarmRule& rule : kHarmRules) {
    if (rule.kind != kind || rule.restart_like != (kind == Errors && restart_like_)) continue;
    CallTally total;
    std::size_t bad_steps = 0;
    for (const auto& [time, past] : std::span(past_).first(rule.steps)) {
      if (time <= course.cleared) break;
      total.add(past);
      bad_steps += bad_calls(kind, past) > rule.share / 2 * past.calls ? 1 : 0;
    }
    const double needed = std::max(rule.count, rule.share * total.calls);
    if (bad_steps >= rule.bad_steps && bad_calls(kind, total) >= needed) course.raised = true;
  }
}

// An outage needs only three failed calls, once it is longer than a restart.
void PairWindow::judge_outage(const CallTally& step, float missing_bytes, WallTime start) {
  Episode& errors = episode(Errors);
  const double share = step.error_share();
  // Callers that wait for failures complete fewer calls, so the missing successes count too.
  float lost = 1 - (step.calls - step.errors) / std::max({1.0F, step.calls, statuses.successes()});
  // A pool connects mostly while its destination is down, which would exaggerate a brief restart.
  if (!http && statuses.successes() < kBusyCalls) lost = std::min(std::max(missing_bytes, 0.0F), lost);
  outage_steps_ = share < 0.1 ? 0 : outage_steps_ + lost;
  float count = 0;
  for (const auto& past : std::span(past_).first(std::min<std::size_t>(errors.streak, kPastSteps)))
    count += past.second.errors;
  const bool part_down = std::ranges::any_of(outliers_, [start](const Outlier& part) {
    return part.confirmed && part.latest == start && part.slice.slow == 0;
  });
  if (errors.streak >= 2 && count >= 3 && (part_down || (share >= 0.5 && outage_steps_ >= kRestartSteps)))
    errors.raised = true;
  if (errors.raised && share >= 0.1 && step.errors + errors.previous.errors >= 3) errors.critical = true;
  if (errors.streak > 0 && share < 0.05 && errors.previous.error_share() < 0.05) errors.critical = false;
}

// The guarantee: whatever the pattern or the reason, this much harm is a problem.
float PairWindow::lasting_share(SymptomKind kind, WallTime start) const {
  CallTally total;
  for (const auto& [time, past] : past_) {
    // A quiet pair needs longer to collect enough calls.
    const double bad = bad_calls(kind, total);
    if (start - time >= kLastingPeriod && (bad == 0 || bad >= kLastingCallsMin || total.calls >= 60)) break;
    total.add(past);
  }
  const double bad = bad_calls(kind, total);
  const bool harmful = bad >= kLastingCallsMin && bad * 100 > total.calls * (kind == Slow ? 15 : 5);
  return harmful ? static_cast<float>(bad) / total.calls : 0;
}

void PairWindow::track_outliers(std::span<const SliceTally> slices, const CallTally& step, WallTime start) {
  using enum TrafficDimension;
  const auto instances = static_cast<float>(std::ranges::count(slices, Instance, &SliceTally::dimension));
  for (Outlier& outlier : outliers_) ++outlier.unseen;
  for (const SliceTally& slice : slices) {
    const bool instance = slice.dimension == Instance;
    if ((!instance && slice.dimension != CallerHost) || slice.value == model::kOtherSlices) continue;
    auto found = std::ranges::find_if(outliers_, [&](const Outlier& known) {
      return known.slice.dimension == slice.dimension && known.slice.value == slice.value;
    });
    // The load balancer soon avoids a slow instance, which leaves only a rare slow call as evidence.
    const float failures = slice.errors + (instance ? slice.retried : 0);
    const float slow = instance && failures == 0 && instances > 1 && slice.slow == step.slow ? slice.slow : 0;
    const float successes = std::max(0.0F, slice.calls - slice.errors - slow);
    float down = (failures + slow) / std::max(1.0F, failures + slow + successes);
    // An ejected instance gets few attempts, so compare its successes with an even share of the calls.
    if (instance && failures > 0)
      down = std::max(down, 1 - successes * instances / std::max(1.0F, step.calls));
    if (found != outliers_.end() && slice.calls > 0 && (down < 0.1F || (slow > 0) != (found->slice.slow > 0)))
      outliers_.erase(found), found = outliers_.end();
    if (down < 0.1F || (found == outliers_.end() && outliers_.size() >= kPairOutliersMax)) continue;
    if (found == outliers_.end())
      found = outliers_.insert(found, {{{}, slice.dimension, slice.value}, start, start});
    const bool total = successes <= 0.1F * slice.calls;
    found->latest = start;
    found->steps += down + static_cast<float>(total ? std::max(0, found->unseen - 1) : 0);
    found->unseen = 0;
    found->slice.calls += failures + slow;
    found->slice.slow += slow;
    const bool brief = restart_like_ || slice.errors == 0;
    if (total && found->steps >= (brief ? kInstanceRestartSteps : 1.05F) && found->slice.calls >= 3)
      found->confirmed = true;
  }
  std::erase_if(outliers_, [](const Outlier& outlier) {
    return outlier.unseen >= (outlier.confirmed || outlier.slice.slow > 0 ? kEjectionSteps : 3);
  });
  if (outliers_.empty()) outliers_.shrink_to_fit();
}

Symptom PairWindow::describe(SymptomKind kind) const {
  const Episode& course = episode(kind);
  const bool errors = kind == Errors;
  const bool recurs = errors && course.lasting >= 0.1F && now_ - course.latest < kLastingPeriod / 2;
  Symptom out{.kind = kind,
              .confirmed = course.confirmed(),
              .critical = (course.raised && course.critical) || recurs,
              .restart_like = errors && restart_like_,
              .tcp = !http,
              .hangs = hang_steps_ == kHangSteps,
              .recovering = course.streak == 0,
              .lasting = course.lasting,
              .since = course.since,
              .latest = course.latest,
              .recent = course.last,
              .p99 = course.p99,
              .slow_above = slow_above_,
              .breakdown = bad_calls_};
  out.recent.add(course.previous);
  return out;
}

Symptom PairWindow::describe_turns(SymptomKind kind, StepRange range) const {
  return {.kind = kind,
          .confirmed = false,
          .tcp = !http,
          .silent = kind == Slow ? silent_part(range.until) : std::nullopt,
          .since = range.since,
          .latest = range.until,
          .recent = {},
          .breakdown = odd_turns_};
}

std::optional<std::string> PairWindow::silent_part(WallTime step) const {
  for (const auto& [instance, flow] : flows_)
    if (flow.was_silent(step)) return instance;
  return std::nullopt;
}

std::vector<Symptom> PairWindow::symptoms() const {
  const Episode& errors = episode(Errors);
  const Episode& slow = episode(Slow);
  const auto outlier = std::ranges::find(outliers_, true, &Outlier::confirmed);
  std::vector<Symptom> found;
  if (outlier != outliers_.end() && outlier->slice.dimension == TrafficDimension::Instance &&
      !errors.confirmed() && !(outlier->slice.slow > 0 && slow.confirmed())) {
    const bool retries = bad_calls_.total.retried > bad_calls_.total.errors;
    Symptom& out = found.emplace_back(describe(outlier->slice.slow > 0 ? Slow : retries ? Retried : Errors));
    out.confirmed = out.instance_outage = true;
    out.restart_like = out.kind != Slow && (retries || restart_like_);
    out.since = outlier->since;
    if (std::exchange(out.latest, outlier->latest) != outlier->latest || retries) out.recent = last_outlier_;
    // Attempts that time out make their calls slow, so those calls are not a separate symptom.
    CallTally recent = slow.last;
    recent.add(slow.previous);
    if (slow.confirmed() && recent.slow >= 2 * (recent.errors + recent.retried))
      found.push_back(describe(Slow));
    return found;
  }
  if (http && slow.confirmed() && errors.lasting == 0 &&
      !(errors.raised && (errors.critical || !slow.raised)))
    return {describe(Slow)};
  if (errors.confirmed()) return {describe(Errors)};
  if (episode(Retried).raised) return {describe(Retried)};
  const auto frozen = std::ranges::find_if(flows_, [this](const auto& flow) {
    return flow.second.unresponsive() && (flow.first.empty() || idle_steps == 0);
  });
  if (frozen == flows_.end() && !slow.confirmed()) return {};
  Symptom out = describe_turns(
      Slow, frozen != flows_.end() ? frozen->second.silence() : StepRange{slow.since, slow.latest});
  out.confirmed = true;
  out.critical = frozen == flows_.begin();
  return {out};
}

std::vector<PairWindows::value_type*> CallGraph::calls_from(const std::string& service) const {
  std::vector<PairWindows::value_type*> found;
  for (auto at = pairs.lower_bound({service, {}}); at != pairs.end() && at->first.first == service; ++at)
    if (at->first.second != service) found.push_back(&*at);
  return found;
}

const std::vector<PairWindows::value_type*>& CallGraph::calls_to(const std::string& service) const {
  if (callers_.empty())
    for (auto& pair : pairs) callers_[pair.first.second].push_back(&pair);
  return callers_[service];
}

}  // namespace mesh::server
