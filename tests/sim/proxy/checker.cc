// The invariants about policy and about calls in relation to each other.
#include "tests/sim/proxy/checker.h"

#include <map>

#include "tests/sim/proxy/invariant.h"

namespace mesh::proxy_sim {
namespace {

using Kind = Trouble::Kind;

void check_denial(const Evidence& seen, const Trouble& denial) {
  const Call& call = seen.call;
  const Interval denied{denial.during.from + seen.tick, denial.during.until};
  if (seen.troubles().size() > 1) return;  // they can delay what was allowed before
  for (const Arrival& arrival : call.arrivals) {
    if (denied.contains(arrival.at) && arrival.at > denied.from + seen.slack + seen.request.authorizer_delay)
      broken(Invariant::Policy, call, "it reached an application although it was denied");
    // An agent may have received a complete response, and only be waiting for the client to read it.
    const bool runs = arrival.at < denial.during.from && arrival.reply.read_pause == Duration{};
    if (runs && arrival.over_at() > denied.from + seen.slack)
      broken(Invariant::Policy, call, "it continued after it was denied");
  }
}

void check_policy(const Evidence& seen) {
  const Call& call = seen.call;
  if (const Trouble* denial = seen.met(Kind::Denied)) check_denial(seen, *denial);
  for (const Arrival& arrival : call.arrivals) {
    if (!seen.request.authorized)
      broken(Invariant::Policy, call, "it reached an application without authorization");
    if (seen.is_too_large() && arrival.received > seen.settings.request_bytes_max)
      broken(Invariant::Limit, call, "an application got {} bytes of its body", arrival.received);
    const auto is_unhealthy = [&](Time time) {
      return seen.scenario.has_trouble(Kind::Unhealthy, arrival.instance, time);
    };
    if (is_unhealthy(seen.request.start - seen.tick) && is_unhealthy(arrival.at))
      broken(Invariant::Policy, call, "it went to an unhealthy instance");
  }
}

// The calls that applications are working on when this copy arrives.
void check_concurrency(const Evidence& seen, const Arrival& arrival) {
  std::size_t calls = 0;
  std::size_t at_instance = 0;
  for (const Call& other : seen.record.history.calls) {
    const auto is_running = [&](const Arrival& copy) {
      const Time until = std::min({other.ended_at, copy.over_at(), copy.response.ended_at});
      return copy.at <= arrival.at && arrival.at + seen.slack < until && copy.reply.read_pause == Duration{};
    };
    calls += std::ranges::any_of(other.arrivals, is_running) ? 1 : 0;
    for (const Arrival& copy : other.arrivals)
      at_instance += is_running(copy) && copy.instance == arrival.instance ? 1 : 0;
  }
  if (seen.settings.requests_max != 0 && calls > seen.settings.requests_max)
    broken(Invariant::Limit, seen.call, "{} calls passed the circuit breaker", calls);
  const bool shares_connections = seen.is(Protocol::Http2) || seen.is(Protocol::Grpc);
  if (const std::size_t max = seen.settings.instance_connections_max;
      max != 0 && at_instance > max && !shares_connections)
    broken(Invariant::Limit, seen.call, "instance {} has {} connections", arrival.instance, at_instance);
}

// The requests that surely wait for a connection to the source's only instance.
void check_pending(const Evidence& seen) {
  const Scenario& scenario = seen.scenario;
  if (seen.settings.pending_max == 0 || scenario.instances != std::vector<std::size_t>{0} ||
      scenario.troubles.size() != 1)
    return;
  const Trouble& trouble = scenario.troubles.front();
  const Time time = seen.filtered_at() + seen.slack;
  if (trouble.kind != Kind::QueueFull || trouble.during.from != Time{} || time >= trouble.during.until)
    return;
  const std::size_t waiting = std::ranges::count_if(seen.record.history.calls, [&](const Call& other) {
    return Evidence(seen.record, other).filtered_at() + seen.slack <= time &&
           other.decided_at() > time + seconds(1);
  });
  if (waiting > seen.settings.pending_max && seen.settings.retries == 0 && !seen.settings.allows_overrides)
    broken(Invariant::Limit, seen.call, "{} requests are pending", waiting);
}

// When an instance first gave the source a reason to avoid it.
Time first_trouble(const Record& record, std::size_t instance) {
  Time first = kNoTime;
  for (const Trouble& trouble : record.scenario.troubles)
    if (record.scenario.affects(trouble, instance)) first = std::min(first, trouble.during.from);
  for (const Closing& closing : record.history.closings)
    if (closing.instance == instance) first = std::min(first, closing.at);
  for (const Call& call : record.history.calls)
    for (const Arrival& arrival : call.arrivals) {
      const bool succeeded = arrival.reply.status == 200 && arrival.reply.grpc_status == 0 &&
                             arrival.response.ended_at != kNoTime && call.arrivals.size() == 1;
      if (arrival.instance == instance && !succeeded) first = std::min(first, arrival.at);
    }
  return first;
}

// A user belongs where its requests went while no instance had any trouble.
void check_stickiness(const Record& record) {
  const Settings& settings = record.scenario.settings;
  if (settings.instance_connections_max != 0 || settings.try_timeout + settings.hedge_after != Duration{})
    return;
  std::vector<Time> troubled;
  for (std::size_t instance = 0; instance < record.scenario.instances.size(); ++instance)
    troubled.push_back(first_trouble(record, instance));
  std::map<int, std::size_t> homes;
  for (const Call& call : record.history.calls)
    if (!call.arrivals.empty() && call.arrivals.front().at < std::ranges::min(troubled))
      homes.emplace(call.request->user, call.arrivals.front().instance);
  for (const Call& call : record.history.calls) {
    const auto home = homes.find(call.request->user);
    if (home == homes.end() || call.arrivals.empty()) continue;
    const Arrival& first = call.arrivals.front();
    if (first.instance != home->second && first.at < troubled[home->second])
      broken(Invariant::Stickiness, call,
             "it went to instance {}, although user {}'s instance {} had no trouble", first.instance,
             home->first, home->second);
  }
}

// An instance that fails five requests in a row, while the others are sound, gets none for five seconds.
void check_ejection(const Record& record, const Trouble& errors) {
  constexpr std::size_t kFailuresMax = 5;
  constexpr Duration kEjectionTime = seconds(5);
  std::vector<const Call*> calls;
  for (const Call& call : record.history.calls) {
    const bool is_affected = !call.arrivals.empty() && call.arrivals[0].instance == errors.target &&
                             call.arrivals[0].at >= errors.during.from;
    if (is_affected && (call.status == 0 || call.arrivals.size() > 1)) return;
    if (is_affected) calls.push_back(&call);
  }
  for (std::size_t instance = 0; instance < record.scenario.instances.size(); ++instance)
    if (first_trouble(record, instance) < (instance == errors.target ? errors.during.from : kNoTime)) return;
  if (calls.size() <= kFailuresMax || record.scenario.instances.size() == 1) return;
  std::ranges::sort(calls, {}, &Call::responded_at);
  const Call& last = *calls[kFailuresMax - 1];
  const Interval ejected{last.responded_at,
                         std::min(last.request->start + kEjectionTime, errors.during.until)};
  for (const Call* call : calls)
    if (ejected.contains(call->request->start) && ejected.contains(call->arrivals[0].at))
      broken(Invariant::Accounting, *call, "it went to instance {}, which should be ejected", errors.target);
}

// With one instance, none is ejected, so every retry draws on the budget.
void check_retry_budget(const Record& record) {
  Interval span{kNoTime, {}};
  std::size_t extra_copies = 0;
  for (const Call& call : record.history.calls) {
    const Evidence seen(record, call);
    for (std::size_t number = 1; number < call.arrivals.size(); ++number) {
      const Arrival& before = call.arrivals[number - 1];
      if (before.broken_at != kNoTime || !seen.is_calm()) continue;
      const bool may_be_ejected = number == 1 && record.scenario.instances.size() > 1;
      if (may_be_ejected && before.responded_at <= call.arrivals[1].at) continue;
      span = {std::min(span.from, seen.request.start), std::max(span.until, call.arrivals[number].at)};
      ++extra_copies;
    }
  }
  const double budget =
      10 + 0.2 * static_cast<double>(record.history.calls.size()) + in_seconds(span.until - span.from);
  if (extra_copies != 0 && static_cast<double>(extra_copies) > budget)
    report_broken(Invariant::Budget,
                  fmt::format("{} retries and hedges exceed a budget of {:.1f}", extra_copies, budget));
}

}  // namespace

void check_history(const Record& record) {
  for (const Call& call : record.history.calls)
    if (call.left_at == kNoTime) broken(Invariant::Completion, call, "it has not ended");
  for (const Call& call : record.history.calls) {
    const Evidence evidence(record, call);
    check_policy(evidence);
    check_pending(evidence);
    check_failures(evidence);
    check_attempts(evidence);
    check_timing(evidence);
    if (record.scenario.troubles.empty())
      for (const Arrival& arrival : call.arrivals) check_concurrency(evidence, arrival);
  }
  if (record.scenario.settings.sticky) check_stickiness(record);
  const auto& troubles = record.scenario.troubles;
  if (troubles.size() == 1 && troubles[0].kind == Kind::Errors) check_ejection(record, troubles[0]);
  check_retry_budget(record);
  check_metrics(record);
}

}  // namespace mesh::proxy_sim
