#include "server/problems/walk.h"

#include "model/catalog/is_routed.h"
#include "server/problems/changes.h"
#include "server/problems/check_watch.h"
#include "server/problems/shortage.h"

namespace mesh::server {
namespace {

constexpr float kExplainedShare = 0.5F;
constexpr float kNearlyAllShare = 0.9F;
constexpr float kFollowedBonus = 1.5F;
constexpr float kBranchShareMin = 0.15F;
constexpr float kQueueingWait = 0.7F;     // about one call is always waiting
constexpr float kFailureWaitMin = 0.1F;   // seconds; no caller gives up sooner
constexpr float kHarmfulWaitMin = 0.05F;  // seconds per request
constexpr std::size_t kTraceHopsMax = 32;
constexpr std::array kFailureCues{Cue::Failures, Cue::ErrorReplies, Cue::Time, Cue::Absence, Cue::Reconnects};
constexpr std::array kWaitCues{Cue::Time, Cue::Failures, Cue::Absence};

float failure_share(const HopChange& change, float harmed, float usual_failures) {
  const float failures = change.now.per_second(change.now.errors);
  const float tolerated = std::max(0.0F, change.before.per_second(change.before.errors) - usual_failures);
  if (failures <= 2 * tolerated) return 0;
  // A pool or a circuit breaker fails any number of requests between two attempts.
  const float share = (failures - tolerated) / harmed;
  return change.now.error_share() >= 0.5F ? std::max(share, kExplainedShare) : share;
}

// Whether slow calls can fill their caller's pool. Its other requests then queue or fail, which no hop shows.
bool can_fill_pool(const HopChange& change) {
  return change.added_wait() >= kQueueingWait && change.is_slower(4, kFailureWaitMin);
}

bool is_on_link(const HopChange& change) {
  const float wait = change.added_wait();
  return wait > 0 && change.delay_wait() + change.loss_wait() >= kExplainedShare * wait;
}

}  // namespace

Walk::Walk(const ProblemInput& input, CallGraph& graph, const Traces& previous)
    : input_(input), graph_(graph) {
  for (const auto& [symptom, trace] : previous)
    for (const Hop& hop : std::span(trace).subspan(1)) followed_.insert(hop.pair);
}

bool Walk::is_side_effect(const Symptom& symptom) const {
  if (!symptom.tcp || symptom.kind != SymptomKind::Slow || symptom.silent) return false;
  const StepRange range{symptom.since, symptom.latest};
  bool serves = false;
  bool harms = false;
  for (const PairWindows::value_type* caller : graph_.calls_to(symptom.source)) {
    const HopChange change = caller->second.history.compare(range);
    serves = serves || change.now.timed > 0;
    harms = harms || change.is_slower(1.5F, 0.02F) || change.now.error_share() >= 0.05F;
  }
  const PairKey pair{symptom.source, symptom.destination};
  return serves &&
         (!harms || is_callers_doing({pair, Cue::Time, graph_.pairs.at(pair).history.compare(range)}, range));
}

Trace Walk::follow(const Symptom& symptom) {
  const StepRange range{symptom.since, symptom.latest};
  const PairKey pair{symptom.source, symptom.destination};
  const Cue cue = symptom.kind == SymptomKind::Slow ? Cue::Time : Cue::Failures;
  Branch first = enter({pair, cue, measure(graph_.pairs.at(pair), range)}, symptom.reason(), range);
  if (symptom.kind == SymptomKind::Retried && !first.hop.waits) first.passed_on.reset();
  std::vector<const Branch*> path{&first};
  for (std::size_t turns = 0; turns < kTraceHopsMax && path.back()->passed_on; ++turns) {
    const std::vector<Branch>& next = branches(path.back()->hop.pair.second, *path.back()->passed_on);
    if (next.empty()) break;
    const auto entry = std::ranges::find(path, next[0].hop.pair.second,
                                         [](const Branch* known) { return known->hop.pair.second; });
    const Branch* branch = entry == path.end() ? next.data() : leave_cycle(path, entry - path.begin());
    if (branch == nullptr) break;
    path.push_back(branch);
  }
  Trace trace;
  for (const Branch* branch : path) trace.push_back(branch->hop);
  return trace;
}

// Shortens the path to the service at which another dependency leads out of the cycle, and returns that
// branch. Without one, the path ends at the service whose harm the cycle explains least.
const Walk::Branch* Walk::leave_cycle(std::vector<const Branch*>& path, std::size_t entry) {
  std::tuple<float, std::string, std::size_t> least{INFINITY, "", entry};
  for (std::size_t i = entry; i < path.size(); ++i) {
    const std::string& service = path[i]->hop.pair.second;
    const std::vector<Branch>& next = branches(service, path[i]->passed_on.value_or(Harm{}));
    least = std::min(least, {next.at(0).share, service, i});
    const auto visits = [&next](const Branch* known) {
      return known->hop.pair.second == next[1].hop.pair.second;
    };
    if (next.size() < 2 || std::ranges::any_of(path, visits)) continue;
    path.resize(i + 1);
    return &next[1];
  }
  path.resize(std::get<2>(least) + 1);
  return nullptr;
}

// Decides whether the harm at a hop can come from beyond its destination.
Walk::Branch Walk::enter(Hop hop, const FailureReason& reason, StepRange range) const {
  const bool gives_up =
      reason.has(ReasonTrait::Timeout | ReasonTrait::Occupied) || reason.code == ReasonCode::ConnectTimeout;
  hop.waits = hop.cue == Cue::Time || gives_up || hop.change.is_slower(2, 0.02F);
  const bool fails = hop.cue != Cue::Time && !gives_up;
  // A health check may test the dependencies, or queue behind requests that wait for them.
  const std::string& service = hop.pair.second;
  const bool unhealthy =
      reason.has(ReasonTrait::NoInstance) && input_.catalog.has_service(service) &&
      !(is_routed(input_.catalog, service) && has_usable_instance(input_.catalog, service));
  const bool reached =
      reason.empty() || gives_up || unhealthy || reason.code == ReasonCode::ResetByDestination;
  if (!reached || hop.cue == Cue::Absence || (!fails && is_on_link(hop.change)))
    return {hop, 0, std::nullopt};
  return {hop, 0, Harm{range, fails, hop.waits}};
}

const std::vector<Walk::Branch>& Walk::branches(const std::string& service, const Harm& harm) {
  const auto [entry, added] = branches_.try_emplace({service, harm});
  std::vector<Branch>& found = entry->second;
  if (!added) return found;
  const Excess excess = excess_at(service, harm.range);
  const std::optional<Shortage> shortage = find_shortage(input_, {service, {}, harm.range, excess.wait});
  const bool starved = shortage && shortage->delays();
  std::vector<Hop> hops;
  for (PairWindows::value_type* call : graph_.calls_from(service))
    hops.push_back({call->first, Cue::Time, measure(call->second, harm.range)});
  for (const Cue cue : harm.fails ? std::span<const Cue>(kFailureCues) : kWaitCues) {
    float total = 0;
    for (Hop& hop : hops) {
      hop.cue = cue;
      const float share = share_of(hop, harm, excess) * (followed_.contains(hop.pair) ? kFollowedBonus : 1);
      if (share < kBranchShareMin || is_callers_doing(hop, harm.range)) continue;
      // A starved host also inflates the times that its agent measures.
      if (starved && cue == Cue::Time && share < kNearlyAllShare && !is_confirmed(hop, harm.range)) continue;
      total += share;
      // A database that is slow also reports its own timeouts.
      if (cue == Cue::ErrorReplies && hop.change.is_slower(4, kFailureWaitMin)) hop.cue = Cue::Time;
      if (cue == Cue::Time && hop.change.now.error_share() >= 0.1F) hop.cue = Cue::Failures;
      const FailureReason reason =
          hop.cue == Cue::Failures ? graph_.pairs.at(hop.pair).breakdown().reason() : FailureReason{};
      found.emplace_back(enter(hop, reason, harm.range)).share = share;
    }
    if (total >= kExplainedShare) break;
    found.clear();
  }
  std::ranges::stable_sort(found, std::greater{}, &Branch::share);
  return found;
}

Walk::Excess Walk::excess_at(const std::string& service, StepRange range) {
  Excess sum;
  for (PairWindows::value_type* caller : graph_.calls_to(service)) {
    const HopChange change = measure(caller->second, range);
    const HopTally& now = change.now;
    sum.requests += now.per_second(now.timed);
    sum.wait += std::max(0.0F, change.added_wait() - change.delay_wait());
    // A caller that is denied or cannot connect does not show what the service does.
    const FailureReason reason = now.errors > 0 ? caller->second.breakdown().reason() : FailureReason{};
    if (!reason.empty() && !reason.has(ReasonTrait::Reached | ReasonTrait::Timeout | ReasonTrait::NoInstance))
      continue;
    sum.failures += now.per_second(now.errors) + change.added_error_replies();
    sum.usual_failures += change.before.per_second(change.before.errors);
  }
  return sum;
}

HopChange Walk::measure(PairWindow& window, StepRange range) {
  const HopChange change = window.history.compare(range);
  if (change.before.steps > 0 && (change.fails_more() || change.is_slower(2, 0.005F)))
    window.history.exclude(range);
  return change;
}

float Walk::share_of(const Hop& hop, const Harm& harm, const Excess& excess) const {
  const auto& [before, now] = hop.change;
  const PairWindow& window = graph_.pairs.at(hop.pair);
  const std::string& name = hop.pair.second;
  const float harmed = std::max(0.01F, harm.fails ? excess.failures : excess.requests);
  switch (hop.cue) {
    case Cue::Failures:
      // A caller that crashes resets its connections, too.
      if (now.errors == 0 || (window.breakdown().reason().code == ReasonCode::ResetBySource &&
                              !(window.http && (before.timed == 0 || hop.change.is_slower(2, 0.02F)))))
        return 0;
      return failure_share(hop.change, harmed, excess.usual_failures);
    case Cue::ErrorReplies:
      // Where they are not measured, a full disk or a similar event is the best evidence for them.
      if (!window.http && now.replies == 0 && now.timed > 0 && !has_own_cause(hop.pair.first, harm.range))
        return find_shortage(input_, {name, {}, harm.range, 0}) ? kExplainedShare : 0;
      if (hop.change.added_error_replies() == 0) return 0;
      return std::max(hop.change.added_error_replies() / harmed,
                      now.error_reply_share() - before.error_reply_share());
    case Cue::Time: {
      // An agent cannot always time a turn that never ends.
      const std::optional<std::string> silent = window.silent_part(harm.range.until);
      if (silent && (silent->empty() || !now.is_timed())) return 1;
      const float wait = hop.change.added_wait();
      const bool suffices = !harm.fails || (wait >= kFailureWaitMin * harmed && hop.change.is_slower(3, 0));
      const float share = harm.waits && suffices
                              ? wait / std::max({0.01F, excess.wait, kHarmfulWaitMin * excess.requests})
                              : 0;
      return can_fill_pool(hop.change) ? std::max(share, kExplainedShare + share / 2) : share;
    }
    case Cue::Absence: {
      const bool stopped =
          before.steps > 0 && now.errors == 0 && window.idle_steps > 0 &&
          model::kTrafficStep * window.idle_steps <= input_.now - harm.range.since + minutes(1);
      const bool gone = stopped && !model::is_peer_key(name) && !has_usable_instance(input_.catalog, name);
      return gone && !is_routed(input_.catalog, name) ? 1 : 0;
    }
    case Cue::Reconnects: {
      // Connections that carry hardly any requests are probably closed by the server.
      const Trend& opened = window.calls;
      const bool churns = !window.http && opened.rises_in(harm.range) &&
                          opened.rise.until >= harm.range.until && opened.to >= 3 * opened.from &&
                          now.timed <= 2 * now.calls;
      return churns && !has_own_cause(hop.pair.first, harm.range) ? now.per_second(now.calls) / harmed : 0;
    }
  }
  return 0;
}

// Whether the hop can fill a pool, and measurements at its destination agree that it is slow.
bool Walk::is_confirmed(const Hop& hop, StepRange range) const {
  if (!can_fill_pool(hop.change)) return false;
  const std::string& service = hop.pair.second;
  const std::optional<Shortage> shortage =
      find_shortage(input_, {service, {}, range, hop.change.added_wait()});
  return (shortage && !shortage->host_wide) ||
         std::ranges::any_of(graph_.calls_from(service), [range](const PairWindows::value_type* call) {
           return can_fill_pool(call->second.history.compare(range));
         });
}

bool Walk::has_own_cause(const std::string& service, StepRange range) const {
  return change_at_onset(input_.events, service, range.since) != nullptr ||
         find_shortage(input_, {service, {}, range, 0});
}

// A caller that was just deployed may send too many queries, or slow or invalid ones that affect nobody else.
bool Walk::is_callers_doing(const Hop& hop, StepRange range) const {
  const auto& [caller, service] = hop.pair;
  if (hop.cue != Cue::Time && hop.cue != Cue::ErrorReplies) return false;
  if (graph_.pairs.at(hop.pair).http || hop.change.now.timed == 0 || is_on_link(hop.change)) return false;
  if (change_at_onset(input_.events, caller, range.since) == nullptr || has_own_cause(service, range))
    return false;
  if (graph_.pairs.at(hop.pair).turns.rises_in(range)) return true;
  return std::ranges::none_of(graph_.calls_to(service), [&](const PairWindows::value_type* other) {
    const HopChange change = other->second.history.compare(range);
    return other->first != hop.pair && (change.is_slower(3, 0.02F) || change.added_error_replies() > 0);
  });
}

}  // namespace mesh::server
