#include "server/problems/problem_finder.h"

#include "base/hash.h"
#include "base/text/scan.h"
#include "model/names.h"
#include "model/policy/authorize.h"
#include "model/problems/reverted_servers.h"
#include "model/telemetry/checks.h"
#include "server/problems/causes.h"
#include "server/problems/problem_text.h"

namespace mesh::server {
namespace {

constexpr std::size_t kFinderSlicesMax = 50'000;
constexpr std::size_t kFinderProblemsMax = 500;
constexpr std::uint32_t kForgetPairSteps = 360;
constexpr Duration kVolatileFindingLasts = seconds(20);
constexpr Duration kClueHold = minutes(1);
constexpr Duration kRestartEcho = seconds(30);

using ProblemsByKey = std::map<std::string, model::Problem>;

// The symptoms at one deepest hop, and those that they explain.
struct SymptomGroup {
  Symptom merged;
  std::vector<std::string> sources;
  std::vector<model::AffectedCaller> callers;  // nearest first
  std::vector<std::string> services;
  bool critical = false;
};

void file_problem(ProblemsByKey& problems, const model::Problem& problem) {
  const auto host = problems.find("node " + problem.node);
  const bool faulty_host = problem.rule == "check" && host != problems.end() && host->second.rule == "host" &&
                           std::chrono::abs(problem.since - host->second.since) <= minutes(1);
  const auto [at, added] = problems.try_emplace(faulty_host ? host->first : problem.id, problem);
  if (!added) merge_problem(at->second, problem);
}

void add_affected_caller(SymptomGroup& group, const Symptom& symptom) {
  group.critical = group.critical || symptom.critical;
  group.callers.push_back({symptom.source, symptom.destination, rounded_figure(symptom.recent.error_share()),
                           rounded_figure(symptom.p99)});
  group.services.push_back(symptom.destination);
  if (symptom.kind != SymptomKind::Retried && !model::is_node_source(symptom.source))
    group.services.push_back(symptom.source);
}

// Findings that repeat the checks and the traffic, or that describe the past, are not problems.
bool is_reportable(const HostFinding& found, const ProblemsByKey& problems, WallTime now) {
  const model::Finding& finding = found.finding;
  if (finding.level == model::FindingLevel::Ok || is_among(finding.check, "health traffic")) return false;
  if (finding.check == "crashes") return finding.level == model::FindingLevel::Error;
  if (!is_among(finding.check, "services protocol gateways peers servers")) return true;
  if (now - found.since < kVolatileFindingLasts) return false;
  return finding.check == "services" || std::ranges::none_of(problems, [&](const auto& entry) {
           const model::Problem& problem = entry.second;
           if (is_among(finding.check, "peers servers"))
             return is_among(problem.rule, "agent-down zone unreachable-host caller-host");
           return !problem.service.empty() && finding.where.find(problem.service) != std::string::npos;
         });
}

// Empty if the finding concerns the whole host. A host can only implicate the services that it runs.
std::string service_of_finding(const HostFinding& found, const model::Catalog& catalog) {
  const std::string& where = found.finding.where;
  const std::string node_id(catalog.node_id_of(found.node));
  const auto service_of = [&](std::string_view id) {
    const model::ServiceInstance* instance = catalog.instance(node_id, id);
    return instance != nullptr ? instance->name : "";
  };
  const auto named_service = [&](std::string_view name) {
    for (const model::ServiceInstance* instance : catalog.instances_on(node_id))
      if (model::same_name(instance->name, name)) return instance->name;
    return std::string();
  };
  if (found.finding.check == "services") return service_of(where);
  if (found.finding.check == "firewall") return named_service(where);
  // For example, "tcp 0.0.0.0:443 (ingress of edge)". A direct port has an instance's ID instead of a name.
  const std::size_t of = where.rfind(" of ");
  if (!is_among(found.finding.check, "ports ingress") || of == std::string::npos || !where.ends_with(')'))
    return "";
  const std::string owner = where.substr(of + 4, where.size() - of - 5);
  if (std::string_view(where).substr(0, of).ends_with("(direct_port")) return service_of(owner);
  return named_service(owner);
}

void file_findings(ProblemsByKey& problems, const ProblemInput& input) {
  ProblemsByKey found_problems;
  for (const model::FindingLevel level : {model::FindingLevel::Error, model::FindingLevel::Warning}) {
    for (const HostFinding& found : input.findings) {
      if (found.finding.level != level || !is_reportable(found, problems, input.now)) continue;
      model::Problem problem = finding_problem(found);
      if (const std::string service = service_of_finding(found, input.catalog); !service.empty()) {
        problem.id = "service " + service;
        problem.services = {problem.service = service};
        problem.title = fmt::format("{} has a fault on {}", service, found.node);
      }
      file_problem(found_problems, problem);
    }
  }
  for (auto& [key, problem] : found_problems) {
    std::vector<std::string> hosts;
    for (const std::string& node : problem.named_agents) add_name(hosts, node);
    if (hosts.size() > 1)
      problem.title = problem.title.substr(0, problem.title.size() - problem.node.size()) + name_list(hosts);
    file_problem(problems, problem);
  }
}

// A host that is down or unreachable also silences the connections to its services.
void file_stalled_problem(ProblemsByKey& problems, model::Problem stalled, const model::Catalog& catalog) {
  for (const model::InstanceView& view : catalog.instances_of(stalled.service)) {
    for (const std::string& id : {"node " + view.node->name, "zone " + std::string(zone_of(*view.node))}) {
      const auto known = problems.find(id);
      if (known != problems.end() &&
          is_among(known->second.rule, "agent-down unreachable-host address-change zone"))
        stalled.id = id;
    }
  }
  file_problem(problems, stalled);
}

std::vector<model::Problem> rank_problems(ProblemsByKey& by_key) {
  std::vector<model::Problem> problems;
  problems.reserve(by_key.size());
  for (auto& [key, problem] : by_key) {
    trim_problem(problem);
    problem.id = fmt::format("{:016x}", xxh3_64(key));
    problems.push_back(std::move(problem));
  }
  std::ranges::stable_sort(problems, std::greater{}, [](const model::Problem& problem) {
    return std::tuple(problem.severity, problem.has_traffic, problem.services.size(), problem.since);
  });
  if (problems.size() > kFinderProblemsMax) problems.resize(kFinderProblemsMax);
  return problems;
}

model::Problem about_calls(model::Problem problem, const std::string& service, WallTime since) {
  problem.id = "service " + service;
  problem.kind = "errors";
  problem.services = {problem.service = service};
  problem.since = since;
  problem.has_traffic = true;
  return problem;
}

// For a gateway whose steady calls have stopped. Empty if `source` is not a gateway with a healthy instance.
std::optional<model::Problem> idle_gateway_problem(const model::Catalog& catalog, const std::string& source,
                                                   WallTime since) {
  const bool configured = catalog.config_entry(model::ConfigKind::IngressGateway, source) != nullptr ||
                          catalog.config_entry(model::ConfigKind::ApiGateway, source) != nullptr;
  const auto serves = [configured](const model::InstanceView& view) {
    return view.status != model::CheckStatus::Critical && (configured || !view.instance->ingress.empty());
  };
  if (std::ranges::none_of(catalog.instances_of(source), serves)) return std::nullopt;
  const model::Problem problem = basic_problem(
      "", "no-traffic", fmt::format("Gateway {} has stopped forwarding calls", source),
      fmt::format("{} is healthy, but its steady calls have stopped: clients probably cannot reach it.",
                  source),
      "Check the firewall, load balancer, public DNS name and certificate in front of the gateway.");
  return about_calls(problem, source, since);
}

}  // namespace

model::Problem with_events(model::Problem problem, std::span<const model::ProblemEvent> events) {
  for (auto event = events.rbegin(); event != events.rend(); ++event) {
    if (event->node != problem.node || !precedes_problem(*event, problem.since)) continue;
    const bool own = event->name == event->node || lists(*event, problem.service);
    if (!own || !is_among(event->kind, "service restart node")) continue;
    problem.events.push_back(*event);
    if (problem.rule != "check" || event->action != "changed" || event->time > problem.since) continue;
    if (problem.cause.size() < 200) problem.cause += " This began after a change: " + event->summary;
    problem.actions.push_back(advice_action("Revert that change if it was a mistake."));
  }
  return problem;
}

model::Problem finding_problem(const HostFinding& found) {
  const auto& [node, finding, since] = found;
  const bool specific = is_among(finding.check, "services protocol gateways peering service-tls");
  model::Problem problem =
      basic_problem("finding " + finding.check.text() + (specific ? " " + finding.where : ""), "finding",
                    fmt::format("Doctor's {} check fails on {}", finding.check, node),
                    fmt::format("On {}, doctor's {} check reports: {}{}{}", node, finding.check,
                                finding.where, finding.where.empty() ? "" : ": ", finding.what),
                    finding.fix.empty() ? "" : fmt::format("On {}: {}", node, finding.fix));
  problem.kind = "host";
  if (finding.level == model::FindingLevel::Error) problem.severity = model::ProblemSeverity::Critical;
  problem.since = since;
  problem.named_nodes = problem.named_agents = {problem.node = node};
  problem.actions.push_back(doctor_action(node));
  if (finding.check == "reverted") {
    problem.kind = "cluster";
    problem.rule = "reverted-servers";
    problem.title = fmt::format("{}, as reported by {}", model::kRevertedTitle, node);
  }
  return problem;
}

model::Problem unresponsive_problem(const std::string& source, const std::string& destination, WallTime since,
                                    const std::string& instance) {
  const auto [host, id] = split_instance(instance);
  const std::string subject =
      id.empty() ? destination : fmt::format("Instance {} of {} on {}", id, destination, host);
  model::Problem problem = basic_problem(
      "", "stalled", subject + " does not respond",
      fmt::format("{} has stopped responding on its open connections: {} sends data to it and receives none.",
                  subject, source),
      "Check whether it is frozen, overloaded or waiting for a lock, and whether the network drops its "
      "packets.");
  problem = about_calls(std::move(problem), destination, since);
  if (id.empty()) problem.severity = model::ProblemSeverity::Critical;
  if (!model::is_node_source(source)) add_name(problem.services, source);
  problem.callers = {{source, destination}};
  problem.named_nodes = {host};
  return problem;
}

struct ProblemFinder::State {
  // Whether the cause was a restart, or ended when its instance recovered or was removed.
  [[nodiscard]] bool is_settled(const Symptom& root, const Symptom& effect, const ProblemInput& input) const {
    const auto brief = [](const Symptom& symptom) { return symptom.latest - symptom.since < kRestartEcho; };
    if (root.ended) return true;
    const bool calm = last_step >= std::max(root.latest, effect.latest) + model::kTrafficStep * 2;
    if (root.restart_like) {
      // The echo of a dependency's restart is no more a problem than the restart.
      if (!root.confirmed && (!effect.critical || brief(effect))) return true;
      const CheckProblem* check = checks.recovery_after(root.destination, root.latest - model::kTrafficStep);
      if (check != nullptr && ((brief(root) && check->recovered > root.latest) || (calm && check->outage)))
        return true;
    }
    if (!root.instance_outage || model::is_peer_key(root.destination)) return false;
    for (const model::ProblemEvent& event : input.events)  // a new route may avoid the instance
      if (event.name == root.destination && event.time > root.latest && calm) return true;
    const auto [node, id] = split_instance(common_factor(root, model::TrafficDimension::Instance).value);
    // A failing check is reported on its own schedule.
    return !id.empty() && (checks.outage_of(root.destination, node) != nullptr ||
                           input.catalog.instance(input.catalog.node_id_of(node), id) == nullptr);
  }

  // Most bad calls first.
  [[nodiscard]] std::vector<SymptomGroup> group_symptoms(const ProblemInput& input) const {
    std::multimap<std::size_t, std::size_t> by_hops;
    for (std::size_t i = 0; i < symptoms.size(); ++i) {
      const Symptom& symptom = symptoms[i];
      // Nothing may hide lasting harm.
      if (symptom.lasting > 0 || (symptom.confirmed && !is_settled(symptoms[traced[i].root], symptom, input)))
        by_hops.emplace(traced[i].hops, i);
    }
    std::map<std::string, SymptomGroup> groups;
    std::map<std::size_t, SymptomGroup*> group_of_root;
    for (const auto& [hops, i] : by_hops) {
      SymptomGroup*& group = group_of_root[traced[i].root];
      if (group == nullptr) {
        const Symptom& root = symptoms[traced[i].root];
        const FailureReason reason = main_reason(root);
        const bool per_caller = is_denial_reason(reason) || reason.code == ReasonCode::UpstreamLimit;
        group = &groups[fmt::format("{} {} {} {}", root.destination, static_cast<int>(root.kind), reason.text,
                                    per_caller ? root.source : "")];
        merge_symptom(group->merged, root);
        group->sources.push_back(root.source.empty() ? "an unknown caller" : root.source);
        add_affected_caller(*group, root);
      }
      if (hops > 0) add_affected_caller(*group, symptoms[i]);
    }
    std::vector<SymptomGroup> sorted;
    sorted.reserve(groups.size());
    for (auto& [key, group] : groups) sorted.push_back(std::move(group));
    std::ranges::stable_sort(sorted, std::greater{}, [](const SymptomGroup& group) {
      return std::pair(group.merged.critical, bad_calls(group.merged.kind, group.merged.recent));
    });
    return sorted;
  }

  // Collects the symptoms of a pair, and what shows only as an absence of calls.
  void inspect(const std::string& source, const std::string& destination, const PairWindow& window) {
    bool failing = false;
    for (Symptom& symptom : window.symptoms()) {
      failing = failing || symptom.confirmed;
      symptom.source = source;
      symptom.destination = destination;
      links.note_blocked(symptom);
      symptoms.push_back(std::move(symptom));
    }
    const auto frozen = std::ranges::find_if(window.flows, [&](const auto& flow) {
      return flow.second.unresponsive() && (flow.first.empty() || window.idle_steps == 0);
    });
    if (frozen != window.flows.end() && !failing && unresponsive.size() < kFinderProblemsMax)
      unresponsive.push_back(
          unresponsive_problem(source, destination, frozen->second.silence().since, frozen->first));
    auto& [any, steady] = quiet.try_emplace(source, UINT32_MAX, UINT32_MAX).first->second;
    if (window.busy_steps > 0 || window.calls.usual > 1) any = std::min(any, window.quiet_steps);
    if (window.busy_steps >= 5) steady = std::min(steady, window.quiet_steps);
  }

  PairWindows pairs;
  std::map<std::string, Clue> named;
  WallTime first_step;
  WallTime last_step;
  std::size_t slice_count = 0;
  bool step_truncated = false;
  bool list_truncated = false;
  CheckWatch checks;
  // The others are as of the last step.
  HostLinks links;
  std::vector<Symptom> symptoms;
  std::vector<TracedSymptom> traced;
  std::vector<model::Problem> unresponsive;
  std::map<std::string, std::pair<std::uint32_t, std::uint32_t>> quiet;  // steps: all, steady
};

ProblemFinder::ProblemFinder() : state_(std::make_unique<State>()) {}
ProblemFinder::~ProblemFinder() = default;

void ProblemFinder::add_step(model::TrafficStepPtr step) {
  State& state = *state_;
  if (step == nullptr || state.last_step == step->start) return;
  if (std::exchange(state.last_step, step->start) == WallTime()) state.first_step = step->start;
  state.links.add_step(*step);
  state.step_truncated = false;
  const model::PairCounts none;
  std::map<const PairWindow*, const model::PairCounts*> reported;
  for (const model::PairCounts& pair : step->pairs) {
    const std::pair key{pair.source, pair.destination};
    const bool fits = state.pairs.size() < model::kTrafficPairsMax || state.pairs.contains(key);
    if (fits && !pair.destination.empty()) reported[&state.pairs[key]] = &pair;
    state.step_truncated = state.step_truncated || !fits;
  }
  state.symptoms.clear();
  state.unresponsive.clear();
  state.quiet.clear();
  std::map<std::string_view, float> rerouted;  // by source: the successes of a pair that has just stopped
  for (const auto& [names, window] : state.pairs)
    if (window.http && window.idle_steps > 0 && window.idle_steps < 3)
      rerouted[names.first] += window.statuses.successes();
  for (auto& [names, window] : state.pairs) {
    if (window.statuses.successes() == 0 && window.calls.rise.since + seconds(30) >= step->start &&
        rerouted.contains(names.first))
      window.statuses.inherit(std::min(window.calls.rise.to, rerouted[names.first]));
    const auto found = reported.find(&window);
    const model::PairCounts& counts = found == reported.end() ? none : *found->second;
    state.slice_count -= window.slice_count();
    if (step->missing_reports == 0 || !window.may_lack_reports(counts, step->start))
      window.add(counts, step->start, state.slice_count < kFinderSlicesMax);
    state.slice_count += window.slice_count();
    state.inspect(names.first, names.second, window);
  }
  std::erase_if(state.pairs, [](const auto& entry) {
    const PairWindow& window = entry.second;
    return window.idle_steps >= kForgetPairSteps && window.busy_steps == 0 &&
           !window.flows[0].second.unresponsive();
  });
  state.traced = trace_symptoms(state.symptoms);
}

std::vector<model::Problem> ProblemFinder::evaluate(const ProblemInput& input) {
  State& state = *state_;
  state.checks.update(input.catalog, input.now, input.events, input.members);
  std::vector<SymptomGroup> groups = state.group_symptoms(input);
  state.list_truncated = std::max(groups.size(), state.unresponsive.size() + 1) > kFinderProblemsMax;
  if (groups.size() > kFinderProblemsMax) groups.resize(kFinderProblemsMax);
  CauseContext context{input, state.checks, state.links, state.pairs, state.first_step, state.named};
  std::erase_if(state.named, [&](const auto& entry) { return input.now - entry.second.seen > kClueHold; });
  for (auto at = state.pairs.begin(); !groups.empty() && at != state.pairs.end(); ++at)
    context.callers.emplace(at->first.second, &*at);
  for (const SymptomGroup& group : groups) context.roots.push_back(&group.merged);
  ProblemsByKey problems;
  std::vector<model::Problem> stalled;
  for (SymptomGroup& group : groups) {
    // Calls that still fail well after an outage has ended have a new cause, which it must not backdate.
    Symptom& symptom = group.merged;
    const CheckProblem* ended = state.checks.recovery_after(symptom.destination, symptom.since);
    if (ended != nullptr && ended->outage && ended->recovered <= symptom.latest - model::kTrafficStep)
      symptom.since = ended->recovered.value_or(symptom.since) + model::kTrafficStep;
    context.sources = group.sources;
    model::Problem problem = diagnose_symptom(symptom, context);
    if (group.critical) problem.severity = model::ProblemSeverity::Critical;
    problem.callers = group.callers;
    problem.services.insert(problem.services.end(), group.services.begin(), group.services.end());
    if (problem.rule == "stalled")
      stalled.push_back(std::move(problem));
    else
      file_problem(problems, problem);
  }
  for (const CheckProblem& failing : state.checks.problems())
    if (failing.reported) file_problem(problems, with_events(failing.problem, input.events));
  for (const model::Problem& loss : context.packet_loss) file_problem(problems, loss);
  stalled.insert(stalled.end(), state.unresponsive.begin(), state.unresponsive.end());
  for (model::Problem& problem : stalled) file_stalled_problem(problems, std::move(problem), input.catalog);
  file_findings(problems, input);
  for (const auto& [source, idle] : state.quiet) {
    if (idle.first < 3 || idle.second > idle.first + 1) continue;
    const WallTime since = state.last_step - model::kTrafficStep * idle.first;
    if (const auto gap = idle_gateway_problem(input.catalog, source, since)) file_problem(problems, *gap);
  }
  state.list_truncated = state.list_truncated || problems.size() > kFinderProblemsMax;
  return rank_problems(problems);
}

bool ProblemFinder::has_failing_checks() const { return state_->checks.has_failing_checks(); }

bool ProblemFinder::truncated() const {
  return state_->step_truncated || state_->list_truncated || state_->checks.truncated();
}

}  // namespace mesh::server
