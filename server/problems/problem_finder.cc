#include "server/problems/problem_finder.h"

#include "base/hash.h"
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
constexpr std::size_t kShortHostsMin = 3;
constexpr std::uint32_t kForgetPairSteps = 360;
constexpr Duration kVolatileFindingLasts = seconds(20);
constexpr Duration kPhaseGapMax = minutes(5);  // between the starts of a problem and of its later symptom
constexpr Duration kRestartEcho = seconds(30);

using ProblemsByKey = std::map<std::string, model::Problem>;

// A place, and the symptoms that it explains.
struct SymptomGroup : LocatedSymptom {
  std::multimap<std::size_t, model::AffectedCaller> callers;  // by distance
  std::vector<std::string> services;
  bool critical = false;
};

void file_problem(ProblemsByKey& problems, const model::Problem& problem) {
  const auto [at, added] = problems.try_emplace(problem.id, problem);
  if (!added) merge_problem(at->second, problem);
}

void add_affected_caller(SymptomGroup& group, const Symptom& symptom, const Trace& trace) {
  group.critical = group.critical || symptom.critical;
  group.callers.insert({trace.size(),
                        {symptom.source, symptom.destination, rounded_figure(symptom.recent.error_share()),
                         rounded_figure(symptom.p99)}});
  for (const Hop& hop : trace) group.services.push_back(hop.pair.second);
  if (symptom.kind != SymptomKind::Retried && !model::is_node_source(symptom.source))
    group.services.push_back(symptom.source);
  if (trace.size() > group.trace.size()) group.trace = trace;
}

// Empty if the finding concerns the whole host. A host can only implicate the services that it runs.
std::string service_of_finding(const HostFinding& found, const model::Catalog& catalog) {
  const model::FindingSubject& subject = found.finding.subject;
  if (found.finding.check == "service-tls") return "";
  for (const model::ServiceInstance* instance : catalog.instances_on(catalog.node_id_of(found.node)))
    if (model::same_name(instance->name, subject.service) || model::same_name(instance->id, subject.instance))
      return instance->name;
  return "";
}

void file_findings(ProblemsByKey& problems, const ProblemInput& input) {
  for (const model::FindingLevel level : {model::FindingLevel::Error, model::FindingLevel::Warning}) {
    for (const HostFinding& found : input.findings) {
      const model::Raises raises = found.finding.check->raises;
      if (found.finding.level != level || raises == model::Raises::Never) continue;
      if (raises == model::Raises::IfLasting && input.now - found.since < kVolatileFindingLasts) continue;
      model::Problem problem = finding_problem(found);
      if (const std::string service = service_of_finding(found, input.catalog); !service.empty()) {
        problem.id = "service " + service;
        problem.services = {problem.service = service};
        problem.title = fmt::format("{} has a fault on {}", service, found.node);
      }
      file_problem(problems, problem);
    }
  }
}

void file_check_problem(ProblemsByKey& problems, const CheckProblem& check, const ProblemInput& input) {
  model::Problem problem = diagnose_check(check, input);
  // A host that was scaled in harms only the services that have no other instance.
  if (check.planned && problem.kind == "host")
    std::erase_if(problem.services,
                  [&](const auto& name) { return has_usable_instance(input.catalog, name); });
  file_problem(problems, problem);
}

// A host that is down or unreachable also explains silent connections, and calls that name no host.
void file_stalled_problem(ProblemsByKey& problems, model::Problem stalled, const model::Catalog& catalog) {
  for (const model::InstanceView& view : catalog.instances_of(stalled.service)) {
    for (const std::string& id : {"node " + view.node->name, "zone " + std::string(zone_of(*view.node))}) {
      const auto known = problems.find(id);
      if (known != problems.end() && known->second.rule->unreachable) stalled.id = id;
    }
  }
  file_problem(problems, stalled);
}

std::vector<model::Problem> rank_problems(ProblemsByKey& by_key) {
  std::vector<model::Problem> problems;
  problems.reserve(by_key.size());
  for (auto& [key, problem] : by_key) {
    trim_problem(problem);
    const std::vector<std::string>& hosts = problem.named_agents;
    if (hosts.size() > 1 && !problem.node.empty() && problem.title.ends_with(" " + problem.node))
      problem.title.replace(problem.title.size() - problem.node.size(), problem.node.size(),
                            name_list(hosts));
    problem.id = fmt::format("{:016x}", xxh3_64(key));
    problems.push_back(std::move(problem));
  }
  std::ranges::stable_sort(problems, std::greater{}, [](const model::Problem& problem) {
    return std::tuple(problem.severity, problem.has_traffic, problem.services.size(), problem.since);
  });
  if (problems.size() > kFinderProblemsMax) problems.resize(kFinderProblemsMax);
  return problems;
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
  model::Problem problem = basic_problem(
      "service " + source, "no-traffic", fmt::format("Gateway {} has stopped forwarding calls", source),
      fmt::format("{} is healthy, but its steady calls have stopped: clients probably cannot reach it.",
                  source),
      "Check the firewall, load balancer, public DNS name and certificate in front of the gateway.");
  problem.kind = "errors";
  problem.services = {problem.service = source};
  problem.since = since;
  problem.has_traffic = true;
  return problem;
}

// As with findings, many hosts that lack the same resource are one problem.
void merge_short_hosts(ProblemsByKey& problems) {
  std::map<std::string, std::vector<std::string>> keys;  // by resource
  for (const auto& [key, problem] : problems)
    if (problem.rule == "host" && !problem.resource.empty()) keys[problem.resource].push_back(key);
  for (const auto& [resource, hosts] : keys) {
    if (hosts.size() < kShortHostsMin) continue;
    for (const std::string& key : hosts) {
      model::Problem problem = std::move(problems.extract(key).mapped());
      problem.id = "hosts " + resource;
      file_problem(problems, problem);
    }
  }
}

}  // namespace

model::Problem finding_problem(const HostFinding& found) {
  const auto& [node, finding, since] = found;
  model::Problem problem = basic_problem(
      "finding " + finding.check.text() + (finding.check->per_subject ? " " + finding.where : ""), "finding",
      fmt::format("Doctor's {} check fails on {}", finding.check, node),
      fmt::format("On {}, doctor's {} check reports: {}{}{}", node, finding.check, finding.where,
                  finding.where.empty() ? "" : ": ", finding.what),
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

struct ProblemFinder::State {
  // What a problem keeps for as long as it is listed.
  struct ListedProblem {
    WallTime since;
    std::optional<model::ProblemEvent> change;
    bool has_traffic = false;
  };

  // Whether the cause was a restart, or ended when its instance recovered or was removed.
  [[nodiscard]] bool is_settled(const Symptom& root, const Symptom& effect, const ProblemInput& input) const {
    const auto brief = [](const Symptom& symptom) { return symptom.latest - symptom.since < kRestartEcho; };
    if (!root.confirmed && root.recovering) return true;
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
    const model::FindingSubject bad =
        model::instance_subject(root.factor(model::TrafficDimension::Instance).value);
    // A failing check is reported on its own schedule.
    return !bad.instance.empty() &&
           (checks.outage_of(root.destination, bad.node) != nullptr ||
            input.catalog.instance(input.catalog.node_id_of(bad.node), bad.instance) == nullptr);
  }

  // What is wrong at the last hop of a trace, where there need not be a confirmed symptom.
  [[nodiscard]] Symptom symptom_at(const Hop& hop, const Symptom& effect) const {
    const PairWindow& window = pairs.at(hop.pair);
    const SymptomKind kind = hop.cue == Cue::Time ? SymptomKind::Slow : SymptomKind::Errors;
    if (const auto found = symptoms.find({hop.pair, kind});
        found != symptoms.end() && hop.cue != Cue::ErrorReplies)
      return found->second;
    Symptom symptom = hop.cue == Cue::Failures ? window.describe(kind)
                                               : window.describe_turns(kind, {effect.since, effect.latest});
    std::tie(symptom.source, symptom.destination) = hop.pair;
    return symptom;
  }

  void trace_symptoms(const ProblemInput& input, CallGraph& graph) {
    Walk walk(input, graph, traces);
    Traces previous = std::exchange(traces, {});
    for (const auto& [key, symptom] : symptoms) {
      if (walk.is_side_effect(symptom)) continue;
      // Without new bad calls, there is nothing to compare.
      const auto known = previous.find(key);
      const bool stays =
          known != previous.end() && symptom.latest < last_step && pairs.contains(known->second.back().pair);
      traces[key] = stays ? std::move(known->second) : walk.follow(symptom);
    }
  }

  // Most bad calls first.
  [[nodiscard]] std::vector<SymptomGroup> group_symptoms(const ProblemInput& input) const {
    std::map<std::string, SymptomGroup> groups;
    std::map<std::pair<PairKey, Cue>, std::pair<Symptom, SymptomGroup*>> roots;
    for (const auto& [key, trace] : traces) {
      const Symptom& symptom = symptoms.at(key);
      const Hop& hop = trace.back();
      const auto [entry, added] = roots.try_emplace({hop.pair, hop.cue});
      auto& [root, group] = entry->second;
      if (added) root = trace.size() == 1 ? symptom : symptom_at(hop, symptom);
      // Nothing may hide lasting harm, or end a problem while its harm goes on.
      const bool goes_on = symptom.latest == last_step && is_listed(root.destination);
      if (symptom.lasting == 0 && !goes_on && is_settled(root, symptom, input)) continue;
      if (group == nullptr) {
        const FailureReason reason = root.reason();
        const bool per_caller = reason.has(ReasonTrait::Denial) || reason.code == ReasonCode::UpstreamLimit;
        group = &groups[fmt::format("{} {} {} {} {}", root.destination, static_cast<int>(root.kind),
                                    static_cast<int>(hop.cue), reason.text, per_caller ? root.source : "")];
        merge_symptom(group->symptom, root);
        group->sources.push_back(root.source.empty() ? "an unknown caller" : root.source);
        add_affected_caller(*group, root, {hop});
      }
      add_affected_caller(*group, symptom, trace);
    }
    std::vector<SymptomGroup> sorted;
    sorted.reserve(groups.size());
    for (auto& [key, group] : groups) sorted.push_back(std::move(group));
    std::ranges::stable_sort(sorted, std::greater{}, [](const SymptomGroup& group) {
      const Symptom& symptom = group.symptom;
      return std::tuple(symptom.critical, group.critical, bad_calls(symptom.kind, symptom.recent));
    });
    return sorted;
  }

  [[nodiscard]] bool is_listed(const std::string& service) const {
    const auto found = listed.find("service " + service);
    return found != listed.end() && found->second.has_traffic;
  }

  [[nodiscard]] model::Problem diagnose(SymptomGroup& group, const CauseContext& context) const {
    // Calls that still fail well after an outage has ended may have a later cause.
    Symptom& symptom = group.symptom;
    const CheckProblem* ended = checks.recovery_after(symptom.destination, symptom.since);
    if (ended != nullptr && ended->outage && ended->recovered <= symptom.latest - model::kTrafficStep)
      symptom.since = ended->recovered.value_or(symptom.since) + model::kTrafficStep;
    group.start = symptom.since;
    if (const auto known = listed.find("service " + symptom.destination); known != listed.end()) {
      if (symptom.since - known->second.since <= kPhaseGapMax)
        group.start = std::min(group.start, model::traffic_step_start(known->second.since));
      group.change = known->second.change;
    }
    model::Problem problem = diagnose_symptom(group, context);
    if (group.critical) problem.severity = model::ProblemSeverity::Critical;
    for (const auto& [distance, caller] : group.callers) problem.callers.push_back(caller);
    problem.services.insert(problem.services.end(), group.services.begin(), group.services.end());
    for (const auto& [pair, cue, change, waits] : group.trace)
      problem.path.push_back({pair.first, pair.second, change.before.figures(), change.now.figures()});
    return problem;
  }

  // Collects the symptoms of a pair, and what shows only as an absence of calls.
  void inspect(const PairKey& pair, const PairWindow& window) {
    const auto& [source, destination] = pair;
    std::vector<Symptom> found = window.symptoms();
    // The harm of a listed problem may change its form, and then needs no new confirmation.
    const auto trace = traces.lower_bound({pair, SymptomKind::Errors});
    const bool watched =
        trace != traces.end() && trace->first.first == pair && is_listed(trace->second.back().pair.second);
    for (const SymptomKind kind : {SymptomKind::Errors, SymptomKind::Slow})
      if (watched && window.is_bad_now(kind) && std::ranges::count(found, last_step, &Symptom::latest) == 0)
        found.push_back(window.describe(kind));
    for (Symptom& symptom : found) {
      std::tie(symptom.source, symptom.destination) = pair;
      symptoms.try_emplace({pair, symptom.kind}, std::move(symptom));
    }
    if (window.is_bad_now(SymptomKind::Errors) || !found.empty()) links.note_blocked(window.breakdown());
    auto& [any, steady] = quiet.try_emplace(source, UINT32_MAX, UINT32_MAX).first->second;
    if (window.busy_steps > 0 || window.calls.usual > 1) any = std::min(any, window.quiet_steps);
    if (window.busy_steps >= 5) steady = std::min(steady, window.quiet_steps);
  }

  PairWindows pairs;
  Traces traces;
  std::map<std::string, ListedProblem> listed;  // by key
  WallTime first_step;
  WallTime last_step;
  std::size_t slice_count = 0;
  bool step_truncated = false;
  bool list_truncated = false;
  CheckWatch checks;
  // The others are as of the last step.
  HostLinks links;
  std::map<Traces::key_type, Symptom> symptoms;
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
  state.quiet.clear();
  std::map<std::string_view, float> rerouted;  // by source: the successes of a pair that has just stopped
  for (const auto& [names, window] : state.pairs)
    if (window.http && window.idle_steps > 0 && window.idle_steps < 3)
      rerouted[names.first] += window.statuses.successes();
  for (auto& [names, window] : state.pairs) {
    if (window.statuses.successes() == 0 && window.calls.rise.since + seconds(30) >= step->start &&
        rerouted.contains(names.first))
      window.statuses.inherit(std::min(window.calls.to, rerouted[names.first]));
    const auto found = reported.find(&window);
    const model::PairCounts& counts = found == reported.end() ? none : *found->second;
    state.slice_count -= window.slice_count();
    if (step->missing_reports == 0 || !window.may_lack_reports(counts, step->start))
      window.add(counts, step->start, state.slice_count < kFinderSlicesMax);
    state.slice_count += window.slice_count();
    state.inspect(names, window);
  }
  std::erase_if(state.pairs, [](const auto& entry) {
    const PairWindow& window = entry.second;
    return window.idle_steps >= kForgetPairSteps && window.busy_steps == 0 && window.symptoms().empty();
  });
}

std::vector<model::Problem> ProblemFinder::evaluate(const ProblemInput& input) {
  State& state = *state_;
  state.checks.update(input.catalog, input.now, input.events, input.members);
  CallGraph graph(state.pairs);
  state.trace_symptoms(input, graph);
  std::vector<SymptomGroup> groups = state.group_symptoms(input);
  state.list_truncated = groups.size() > kFinderProblemsMax;
  if (state.list_truncated) groups.resize(kFinderProblemsMax);
  const CauseContext context{input, state.checks, state.links, graph, state.first_step};
  ProblemsByKey problems;
  std::vector<model::Problem> stalled;
  std::map<std::string, model::ProblemEvent> changes;  // by key
  for (SymptomGroup& group : groups) {
    model::Problem problem = state.diagnose(group, context);
    if (group.change) changes.try_emplace(problem.id, *group.change);
    if (problem.rule == "stalled" || (problem.rule == "unreachable-host" && problem.node.empty()))
      stalled.push_back(std::move(problem));
    else
      file_problem(problems, problem);
  }
  for (const CheckProblem& failing : state.checks.problems())
    if (failing.reported) file_check_problem(problems, failing, input);
  for (const model::Problem& loss : context.packet_loss) file_problem(problems, loss);
  for (model::Problem& problem : stalled) file_stalled_problem(problems, std::move(problem), input.catalog);
  merge_short_hosts(problems);
  file_findings(problems, input);
  for (const auto& [source, idle] : state.quiet) {
    if (idle.first < 3 || idle.second > idle.first + 1) continue;
    const WallTime since = state.last_step - model::kTrafficStep * idle.first;
    if (const auto gap = idle_gateway_problem(input.catalog, source, since)) file_problem(problems, *gap);
  }
  state.list_truncated = state.list_truncated || problems.size() > kFinderProblemsMax;
  std::erase_if(state.listed, [&problems](const auto& entry) { return !problems.contains(entry.first); });
  for (auto& [key, problem] : problems) {
    auto& listed = state.listed.try_emplace(key, State::ListedProblem{problem.since, {}}).first->second;
    const auto named = changes.find(key);
    // A new server may get the traffic before the change that times the start within its step.
    if (named != changes.end() && !listed.change &&
        problem.since <= listed.since + model::kTrafficStep + model::kTrafficReportWindow)
      listed.since = std::max(listed.since, problem.since);
    problem.since = listed.since;
    listed.has_traffic = problem.has_traffic;
    if (named != changes.end()) listed.change = named->second;
  }
  return rank_problems(problems);
}

bool ProblemFinder::has_failing_checks() const { return state_->checks.has_failing_checks(); }

bool ProblemFinder::truncated() const {
  return state_->step_truncated || state_->list_truncated || state_->checks.truncated();
}

}  // namespace mesh::server
