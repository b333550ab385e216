#include "server/problems/problem_finder.h"

#include <fmt/format.h>

#include <list>

#include "base/hash.h"
#include "base/text/scan.h"
#include "model/names.h"
#include "model/policy/authorize.h"
#include "server/problems/causes.h"
#include "server/problems/pair_window.h"
#include "server/problems/problem_text.h"
#include "server/problems/standalone_problems.h"
#include "server/problems/tracing.h"

namespace mesh::server {
namespace {

constexpr std::size_t kFinderSlicesMax = 50'000;
constexpr std::size_t kFinderProblemsMax = 500;
constexpr Duration kVolatileFindingLasts = seconds(20);
constexpr Duration kRestartEcho = seconds(30);

using ProblemsByKey = std::map<std::string, model::Problem>;

// The symptoms at one deepest hop, and those that they explain.
struct SymptomGroup {
  std::string key;  // groups with the same key are diagnosed together, but clear separately
  Symptom merged;
  std::vector<std::string> sources;
  std::vector<model::AffectedCaller> callers;  // nearest first
  std::vector<std::string> services;
  WallTime latest;  // start of the last step that showed any of them
  bool critical = false;
};

// A host to which a service's connections time out.
struct SilentHost {
  std::string host;
  std::string service;
  std::string problem_id;
};

void file_problem(ProblemsByKey& problems, model::Problem problem) {
  const auto [at, added] = problems.try_emplace(problem.id);
  if (added)
    at->second = std::move(problem);
  else
    merge_problem(at->second, problem);
}

void note_working_hosts(WorkingHosts& working, const model::PairCounts& pair) {
  std::vector<std::string> hosts;
  std::vector<std::string> callers;
  for (const model::TrafficSlice& slice : pair.slices) {
    if (slice.errors > 0 || slice.retried > 0) return;
    if (slice.dimension == static_cast<std::uint32_t>(model::TrafficDimension::Host))
      hosts.push_back(slice.value);
    if (slice.dimension == static_cast<std::uint32_t>(model::TrafficDimension::CallerHost))
      callers.push_back(slice.value);
  }
  for (const model::TrafficSlice& slice : pair.slices) {
    if (slice.dimension == static_cast<std::uint32_t>(model::TrafficDimension::Zone))
      working.zones[pair.destination].insert(slice.value);
  }
  // A call within one host does not use the network.
  for (const std::string& host : hosts) {
    if (std::ranges::find(callers, host) == callers.end()) working.destinations.insert(host);
  }
  for (const std::string& host : callers) {
    if (std::ranges::find(hosts, host) == hosts.end() || (callers.size() == 1 && hosts.size() > 1))
      working.callers.insert(host);
  }
}

void add_affected_caller(SymptomGroup& group, const Symptom& symptom) {
  group.critical = group.critical || symptom.critical;
  group.latest = std::max(group.latest, symptom.latest);
  model::AffectedCaller& caller = group.callers.emplace_back();
  caller.name = symptom.source;
  caller.via = symptom.destination;
  caller.errors = rounded_figure(symptom.recent.error_share());
  caller.p99 = rounded_figure(symptom.p99);
  group.services.push_back(symptom.destination);
  if (symptom.kind != SymptomKind::Retried && !model::is_node_source(symptom.source))
    group.services.push_back(symptom.source);
}

std::pair<bool, double> symptom_group_rank(const SymptomGroup& group) {
  return {group.merged.critical, bad_calls(group.merged.kind, group.merged.recent)};
}

void merge_symptom_group(SymptomGroup& into, const SymptomGroup& other) {
  merge_symptom(into.merged, other.merged);
  into.sources.insert(into.sources.end(), other.sources.begin(), other.sources.end());
  into.callers.insert(into.callers.end(), other.callers.begin(), other.callers.end());
  into.services.insert(into.services.end(), other.services.begin(), other.services.end());
  into.latest = std::max(into.latest, other.latest);
  into.critical = into.critical || other.critical;
}

// Empty unless the symptom is a shielded or avoided instance.
std::string outage_instance(const Symptom& symptom) {
  return symptom.instance_outage ? common_factor(symptom, model::TrafficDimension::Instance).value : "";
}

// Most bad calls first.
std::vector<SymptomGroup> group_symptoms(const std::vector<Symptom>& symptoms) {
  const std::vector<TracedSymptom> traced = trace_symptoms(symptoms);
  std::multimap<std::size_t, std::size_t> by_hops;
  for (std::size_t i = 0; i < symptoms.size(); ++i) {
    const Symptom& symptom = symptoms[i];
    const Symptom& root = symptoms[traced[i].root];
    // The echo of a dependency's restart is no more a problem than the restart.
    const bool echo = !root.confirmed && root.restart_like &&
                      (!symptom.critical || symptom.latest - symptom.since < kRestartEcho);
    if (symptom.confirmed && !echo && !root.ended) by_hops.emplace(traced[i].hops, i);
  }
  // A restart explains only the symptoms that look like it and concern its instance.
  std::map<std::tuple<std::string, bool, std::string>, SymptomGroup> groups;
  std::map<std::size_t, SymptomGroup*> group_of_root;
  for (const auto& [hops, i] : by_hops) {
    SymptomGroup*& group = group_of_root[traced[i].root];
    if (group == nullptr) {
      const Symptom& root = symptoms[traced[i].root];
      const FailureReason reason = main_reason(root);
      const bool per_caller = is_denial_reason(reason) || reason.code == ReasonCode::UpstreamLimit;
      const std::string key = fmt::format("{} {} {} {}", root.destination, static_cast<int>(root.kind),
                                          reason.text, per_caller ? root.source : "");
      group = &groups[{key, root.restart_like, outage_instance(root)}];
      group->key = key;
      if (group->callers.empty())
        group->merged = root;
      else
        merge_symptom(group->merged, root);
      group->sources.push_back(root.source.empty() ? "an unknown caller" : root.source);
      add_affected_caller(*group, root);
    }
    if (hops > 0) add_affected_caller(*group, symptoms[i]);
  }
  std::vector<SymptomGroup> sorted;
  sorted.reserve(groups.size());
  for (auto& [key, group] : groups) sorted.push_back(std::move(group));
  std::ranges::stable_sort(sorted, std::greater{}, symptom_group_rank);
  return sorted;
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
  if (found.finding.check == "services") return service_of(where);
  // For example, "tcp 0.0.0.0:443 (ingress of edge)". A direct port has an instance's ID instead of a name.
  const std::size_t of = where.rfind(" of ");
  if (!is_among(found.finding.check, "ports ingress") || of == std::string::npos || !where.ends_with(')'))
    return "";
  const std::string owner = where.substr(of + 4, where.size() - of - 5);
  if (std::string_view(where).substr(0, of).ends_with("(direct_port")) return service_of(owner);
  for (const model::ServiceInstance* instance : catalog.instances_on(node_id)) {
    if (model::same_name(instance->name, owner)) return instance->name;
  }
  return "";
}

void file_findings(ProblemsByKey& problems, const ProblemInput& input) {
  ProblemsByKey found_problems;
  for (const model::FindingLevel level : {model::FindingLevel::Error, model::FindingLevel::Warning}) {
    for (const HostFinding& found : input.findings) {
      if (found.finding.level != level || !is_reportable(found, problems, input.now)) continue;
      model::Problem problem = finding_problem(found);
      if (const std::string service = service_of_finding(found, input.catalog); !service.empty()) {
        problem.id = "service " + service;
        problem.service = service;
        problem.services = {service};
        problem.title = fmt::format("{} has a fault on {}", service, found.node);
      }
      file_problem(found_problems, std::move(problem));
    }
  }
  for (auto& [key, problem] : found_problems) {
    std::vector<std::string> hosts;
    for (const std::string& node : problem.named_agents) add_name(hosts, node);
    if (hosts.size() > 1)
      problem.title = problem.title.substr(0, problem.title.size() - problem.node.size()) + name_list(hosts);
    file_problem(problems, std::move(problem));
  }
}

void add_preceding_events(model::Problem& problem, std::span<const model::ProblemEvent> events) {
  for (auto event = events.rbegin(); event != events.rend(); ++event) {
    if (event->node != problem.node || !precedes_problem(*event, problem.since)) continue;
    const bool own = event->kind == "service" &&
                     std::ranges::find(event->services, problem.service) != event->services.end();
    if (own || event->kind == "restart") problem.events.push_back(*event);
  }
}

// A host that is down or unreachable also silences the connections to its services.
void file_stalled_problem(ProblemsByKey& problems, model::Problem stalled, const model::Catalog& catalog) {
  for (const model::InstanceView& view : catalog.instances_of(stalled.service)) {
    const auto zone = view.node->meta.find(model::kZoneMeta);
    for (const std::string& id :
         {"node " + view.node->name, "zone " + (zone == view.node->meta.end() ? "" : zone->second)}) {
      const auto known = problems.find(id);
      if (known != problems.end() && is_among(known->second.rule, "agent-down unreachable-host zone"))
        stalled.id = id;
    }
  }
  file_problem(problems, std::move(stalled));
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

}  // namespace

struct ProblemFinder::State {
  [[nodiscard]] std::vector<CalledService> dependencies(const std::string& source) const {
    std::vector<CalledService> called;
    for (auto at = pairs.lower_bound({source, {}}); at != pairs.end() && at->first.first == source; ++at) {
      const PairWindow& window = at->second;
      called.push_back({at->first.second, window.is_tcp(), window.stalled(), window.flow().last_silence()});
    }
    return called;
  }

  // Whether two steps have passed without a bad call since a check recovered or a change was made.
  [[nodiscard]] bool is_repaired(const SymptomGroup& group, const ProblemInput& input) const {
    const Symptom& symptom = group.merged;
    if (last_step < group.latest + model::kTrafficStep * 2) return false;
    if (symptom.restart_like) {
      const CheckRecovery* recovery =
          checks.recovery_after(symptom.destination, symptom.latest - model::kTrafficStep);
      if (recovery != nullptr && recovery->ended_outage) return true;
    }
    return symptom.recovering &&
           std::ranges::any_of(input.events, [&](const auto& event) { return may_repair(event, symptom); });
  }

  // Whether the symptom was a restart, or ended when its instance recovered or was removed.
  [[nodiscard]] bool is_settled(const Symptom& symptom, const model::Catalog& catalog) const {
    if (symptom.restart_like && checks.recovery_after(symptom.destination, symptom.latest) != nullptr &&
        symptom.latest - symptom.since < kRestartEcho)
      return true;
    if (model::is_peer_key(symptom.destination)) return false;
    const auto [node, id] = split_instance(outage_instance(symptom));
    if (id.empty()) return false;
    // A failing check is reported on its own schedule.
    return checks.outage_of(symptom.destination, node) != nullptr ||
           catalog.instance(catalog.node_id_of(node), id) == nullptr;
  }

  // The groups that have not cleared, one per key. Groups that had to be merged are stored in `merged`.
  [[nodiscard]] std::vector<const SymptomGroup*> open_groups(const ProblemInput& input,
                                                             std::list<SymptomGroup>& merged) const {
    std::map<std::string_view, std::vector<const SymptomGroup*>> by_key;
    for (const SymptomGroup& group : groups) {
      if (!is_settled(group.merged, input.catalog) && !is_repaired(group, input))
        by_key[group.key].push_back(&group);
    }
    std::vector<const SymptomGroup*> open;
    for (auto& [key, parts] : by_key) {
      if (parts.size() > 1) {
        SymptomGroup& all = merged.emplace_back(*parts[0]);
        for (std::size_t i = 1; i < parts.size(); ++i) merge_symptom_group(all, *parts[i]);
        parts[0] = &all;
      }
      open.push_back(parts[0]);
    }
    std::ranges::stable_sort(open, std::greater{},
                             [](const SymptomGroup* group) { return symptom_group_rank(*group); });
    return open;
  }

  // Calls that still fail well after an outage has ended have a new cause, which the outage must not
  // backdate.
  [[nodiscard]] Symptom since_last_outage(Symptom symptom) const {
    const CheckRecovery* recovery = checks.recovery_after(symptom.destination, symptom.since);
    if (recovery != nullptr && recovery->ended_outage &&
        recovery->time + model::kTrafficStep <= symptom.latest)
      symptom.since = recovery->time + model::kTrafficStep;
    return symptom;
  }

  // Packet loss also delays the calls that do not time out, so it explains the waits of other pairs.
  [[nodiscard]] const SilentHost* delaying_host(const Symptom& symptom,
                                                std::span<const SilentHost> silent) const {
    if (silent.empty() || (symptom.kind != SymptomKind::Slow && !takes_unusually_long(symptom)))
      return nullptr;
    const std::string host = common_factor(symptom, model::TrafficDimension::Host).value;
    for (const SilentHost& candidate : silent) {
      if (candidate.host == host || pairs.contains({symptom.destination, candidate.service}))
        return &candidate;
    }
    return nullptr;
  }

  std::map<std::pair<std::string, std::string>, PairWindow> pairs;  // by source and destination
  std::optional<WallTime> last_step;
  std::size_t slice_count = 0;
  bool step_truncated = false;
  bool list_truncated = false;
  WorkingHosts working;
  std::vector<SymptomGroup> groups;          // as of the last step
  std::vector<model::Problem> unresponsive;  // likewise
  CheckWatch checks;
};

ProblemFinder::ProblemFinder() : state_(std::make_unique<State>()) {}
ProblemFinder::~ProblemFinder() = default;

void ProblemFinder::add_step(model::TrafficStepPtr step) {
  State& state = *state_;
  if (step == nullptr || state.last_step == step->start) return;
  state.last_step = step->start;
  state.working = {};
  state.step_truncated = false;
  for (const model::PairCounts& pair : step->pairs) {
    const std::pair key{pair.source, pair.destination};
    if (pair.destination.empty()) continue;
    if (state.pairs.size() >= model::kTrafficPairsMax && !state.pairs.contains(key)) {
      state.step_truncated = true;
      continue;
    }
    PairWindow& window = state.pairs[key];
    state.slice_count -= window.slice_count();
    window.add(pair, step->start, state.slice_count < kFinderSlicesMax);
    state.slice_count += window.slice_count();
    note_working_hosts(state.working, pair);
  }
  state.slice_count = 0;
  state.unresponsive.clear();
  std::vector<Symptom> symptoms;
  for (auto at = state.pairs.begin(); at != state.pairs.end();) {
    if (!at->second.end_step(step->start)) {
      at = state.pairs.erase(at);
      continue;
    }
    state.slice_count += at->second.slice_count();
    bool failing = false;
    for (Symptom& symptom : at->second.symptoms()) {
      failing = failing || symptom.confirmed;
      symptom.source = at->first.first;
      symptom.destination = at->first.second;
      state.working.note_blocked(symptom);
      symptoms.push_back(std::move(symptom));
    }
    const ByteFlow& flow = at->second.flow();
    if (flow.unresponsive() && !failing && state.unresponsive.size() < kFinderProblemsMax) {
      const auto& [source, destination] = at->first;
      state.unresponsive.push_back(unresponsive_problem(source, destination, flow.last_silence().since));
    }
    ++at;
  }
  state.groups = group_symptoms(symptoms);
  if (state.groups.size() > kFinderProblemsMax || state.unresponsive.size() == kFinderProblemsMax)
    state.step_truncated = true;
  if (state.groups.size() > kFinderProblemsMax) state.groups.resize(kFinderProblemsMax);
}

std::vector<model::Problem> ProblemFinder::evaluate(const ProblemInput& input) {
  State& state = *state_;
  state.checks.update(input.catalog, input.now);
  ProblemsByKey problems;
  std::vector<SilentHost> silent;
  std::vector<std::pair<const Symptom*, model::Problem>> diagnosed;
  std::list<SymptomGroup> merged;
  for (const SymptomGroup* open : state.open_groups(input, merged)) {
    const SymptomGroup& group = *open;
    const Symptom& symptom = group.merged;
    model::Problem problem =
        diagnose_symptom(state.since_last_outage(symptom),
                         {input, state.checks, state.working, group.sources,
                          state.dependencies(symptom.destination), state.dependencies(symptom.source)});
    if (group.critical) problem.severity = model::ProblemSeverity::Critical;
    problem.callers = group.callers;
    problem.services.insert(problem.services.end(), group.services.begin(), group.services.end());
    if (problem.rule == "unreachable-host" && !problem.node.empty() &&
        main_reason(symptom).code == ReasonCode::HostTimeout)
      silent.push_back({problem.node, symptom.destination, problem.id});
    diagnosed.emplace_back(&symptom, std::move(problem));
  }
  std::vector<model::Problem> delayed;
  std::vector<model::Problem> stalled;
  for (auto& [symptom, problem] : diagnosed) {
    const bool vague = is_among(problem.rule, "unknown instance host path timeout");
    if (const SilentHost* host = vague ? state.delaying_host(*symptom, silent) : nullptr) {
      problem.id = host->problem_id;
      delayed.push_back(std::move(problem));
    } else if (problem.rule == "stalled" && problem.service != symptom->destination) {
      stalled.push_back(std::move(problem));
    } else {
      file_problem(problems, std::move(problem));
    }
  }
  for (model::Problem& problem : delayed) file_problem(problems, std::move(problem));
  for (const CheckProblem& failing : state.checks.problems()) {
    if (!failing.lasting) continue;
    model::Problem problem = failing.problem;
    add_preceding_events(problem, input.events);
    file_problem(problems, std::move(problem));
  }
  stalled.insert(stalled.end(), state.unresponsive.begin(), state.unresponsive.end());
  for (model::Problem& problem : stalled) file_stalled_problem(problems, std::move(problem), input.catalog);
  file_findings(problems, input);
  state.list_truncated = problems.size() > kFinderProblemsMax;
  return rank_problems(problems);
}

bool ProblemFinder::truncated() const {
  return state_->step_truncated || state_->list_truncated || state_->checks.truncated();
}

}  // namespace mesh::server
