#include "server/problems/clues.h"

#include "base/text/scan.h"
#include "server/problems/changes.h"
#include "server/problems/problem_text.h"

namespace mesh::server {
namespace {

using model::TrafficDimension;

constexpr std::size_t kClueDetailsMax = 4;

bool looks_overloaded(const LocatedSymptom& located) {
  const Symptom& symptom = located.symptom;
  const std::string status = symptom.factor(TrafficDimension::Status).value;
  return located.hop().waits || symptom.reason().has(ReasonTrait::Overload) ||
         is_among(status, "429 503 grpc-8 grpc-14");
}

// Callers that have appeared or raised their rates, if that has at least doubled the load.
std::optional<Clue> added_load(const LocatedSymptom& located, const CauseContext& context) {
  const std::string& service = located.symptom.destination;
  float usual = 0;
  float added = 0;
  std::string caller;
  Trend top;
  for (const PairWindows::value_type* pair : context.graph.calls_to(service)) {
    const Trend& load = pair->second.load();
    const bool rose =
        load.rises_in(located.range()) && load.rise.since > context.first_step + model::kTrafficStep;
    usual += rose ? load.from : load.usual;
    added += rose ? load.to - load.from : 0;
    if (rose && load.to - load.from > top.to - top.from)
      std::tie(caller, top) = std::tie(pair->first.first, load);
  }
  if (usual < 0.5F || added < usual) return std::nullopt;
  // A victim's retries also raise its rate, but not the rate of its successes.
  const bool victim = std::ranges::count(located.sources, caller) > 0;
  const bool retries = victim && top.from > 0 && top.rise.since >= located.start &&
                       top.to * (1 - located.symptom.recent.error_share()) <= 1.5 * top.from;
  const std::string change = top.from < 0.5F ? fmt::format("began to call {}, at", service)
                                             : fmt::format("raised its calls to {} from {:.3g} to", service,
                                                           top.from / HopTally::kStepSeconds);
  model::Problem suspect = basic_problem(
      "", "overload", "",
      fmt::format("{} {} {:g} per second{}.", caller, change, top.to / HopTally::kStepSeconds,
                  retries ? ", probably by retrying" : ""),
      retries ? fmt::format("Limit the retries of {}, or shed load until {} recovers.", caller, service)
              : fmt::format("Stop or rate-limit {}, or add instances of {}.", caller, service));
  suspect.named_services = {caller};
  suspect.named_kinds = {"intention"};  // the permission to see its traffic
  return Clue{suspect, !retries && (looks_overloaded(located) || !victim)};
}

// A third or more of the instances were drained or deregistered, or fail their checks.
std::optional<Clue> lost_capacity(const LocatedSymptom& located, const CauseContext& context) {
  const std::string& service = located.symptom.destination;
  const auto instances = context.input.catalog.instances_of(service);
  auto lost = std::ranges::count(instances, model::CheckStatus::Critical, &model::InstanceView::status);
  const auto left = std::ssize(instances) - lost;
  model::Problem suspect = basic_problem("", "capacity", "", "");
  std::vector<std::string> causes;
  for (const CheckProblem* check : context.checks.of(service)) {
    // A check that failed later may be an effect.
    if (check->recovered || check->began > located.start + model::kTrafficStep ||
        causes.size() == kClueDetailsMax)
      continue;
    causes.push_back(check->problem.cause);
    merge_names(suspect, check->problem);
    if (check->problem.rule == "maintenance") suspect.actions.push_back(check->problem.actions.at(0));
  }
  for (const model::ProblemEvent& event : context.input.events) {
    if (event.kind != "service" || event.action == "changed" || !lists(event, service) ||
        event.time < located.start - seconds(30) || !is_before_step(event, located.start))
      continue;
    lost += event.action == "deleted" ? 1 : -1;
    if (event.action == "deleted" && causes.size() < kClueDetailsMax) causes.push_back(event.summary);
  }
  if (causes.empty() || lost * 2 < left || left == 0) return std::nullopt;
  suspect.cause = fmt::format("{}", fmt::join(causes, " "));
  suspect.actions.push_back(advice_action(fmt::format("Restore or add instances of {}.", service)));
  return Clue{suspect, true};
}

// A dependency may return other content after a deployment. A restarted cache moves its load to a database.
std::optional<Clue> changed_neighbor(const LocatedSymptom& located, const CauseContext& context) {
  const auto& [caller, service] = located.hop().pair;
  auto pairs = context.graph.calls_from(service);
  if (located.symptom.tcp) std::ranges::copy(context.graph.calls_from(caller), std::back_inserter(pairs));
  for (const PairWindows::value_type* pair : pairs) {
    const auto& [source, name] = pair->first;
    const model::ProblemEvent* event = change_at_onset(context.input.events, name, located.start);
    if (event == nullptr || name == service) continue;
    model::Problem suspect = basic_problem(
        "", "change", "", event->summary,
        fmt::format("Review the change to {}{}{}, which {} calls, and roll it back if it is at fault.", name,
                    event->node.empty() ? "" : " on ", event->node, source));
    suspect.events = {*event};
    return Clue{suspect, false};
  }
  return std::nullopt;
}

}  // namespace

std::vector<Clue> find_clues(const LocatedSymptom& located, const CauseContext& context) {
  const Symptom& symptom = located.symptom;
  const FailureReason reason = symptom.reason();
  if (symptom.silent || (!reason.empty() && !reason.has(ReasonTrait::Timeout | ReasonTrait::Overload)))
    return {};
  const bool one_instance = symptom.factor(TrafficDimension::Instance).stands_out;
  std::vector<Clue> clues;
  for (const std::optional<Clue>& clue :
       {added_load(located, context),
        looks_overloaded(located) && !one_instance ? lost_capacity(located, context) : std::nullopt,
        one_instance ? std::nullopt : changed_neighbor(located, context)})
    if (clue) clues.push_back(*clue);
  return clues;
}

void account_for_dependencies(model::Problem& problem, const LocatedSymptom& located,
                              const CauseContext& context) {
  const std::string& service = located.symptom.destination;
  const Hop& hop = located.hop();
  const float requests_before = hop.change.before.per_second(hop.change.before.timed);
  const float requests = hop.change.now.per_second(hop.change.now.timed);
  bool any_calm = false;  // unnamed, so that a viewer need not be able to read them
  bool any_named = false;
  std::vector<std::string> unmeasured;
  for (const PairWindows::value_type* pair : context.graph.calls_from(service)) {
    const std::string& name = pair->first.second;
    const HopChange change = pair->second.history.compare(located.range());
    const auto& [before, now] = change;
    const float usual_rate = before.per_second(before.timed) * requests / std::max(0.01F, requests_before);
    const float rate = now.per_second(now.timed);
    const float added = now.per_second(now.waited) - usual_rate * before.mean();
    const bool stopped = pair->second.idle_steps > 0;
    const bool timed = before.figures().time && (now.figures().time || stopped);
    const bool measured =
        hop.waits ? timed : pair->second.http || now.replies > 0 || (before.replies > 0 && stopped);
    const bool fails = change.fails_more();
    if (hop.waits && now.figures().time && requests > 0 && rate > 2 * usual_rate &&
        added >= hop.change.added_wait() / 4) {
      problem.cause += usual_rate == 0
                           ? fmt::format(" It has begun to call {}, which takes {} per call.", name,
                                         rough_seconds(now.mean()))
                           : fmt::format(" It calls {} {:.1f} times as often per request as before.", name,
                                         rate / usual_rate);
    } else if (fails || (hop.waits && change.is_slower(3, 0.02F))) {
      problem.cause += fmt::format(" Its calls to {} have also {}.", name,
                                   fails ? "begun to get errors" : "become slower");
    } else if (measured) {
      any_calm = true;
      continue;
    } else {
      unmeasured.push_back(name);
    }
    any_named = true;
    problem.named_services.push_back(name);
  }
  if (!unmeasured.empty())
    problem.cause +=
        fmt::format(" The {} of {} {} not measured.", hop.waits ? "response time" : "error replies",
                    name_list(unmeasured), hop.waits ? "is" : "are");
  if (any_calm)
    problem.cause += fmt::format(" Its {}dependencies in the mesh do not account for {}.",
                                 any_named ? "other " : "", hop.waits ? "the added time" : "the errors");
}

}  // namespace mesh::server
