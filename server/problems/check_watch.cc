#include "server/problems/check_watch.h"

#include "base/text/utf8.h"
#include "model/acl/credentials.h"
#include "model/catalog/health_summary.h"
#include "model/names.h"
#include "model/service/sidecar.h"
#include "model/telemetry/finding_subject.h"
#include "server/problems/changes.h"
#include "server/problems/problem_text.h"
#include "server/problems/shortage.h"

namespace mesh::server {
namespace {

constexpr Duration kCheckLasts = seconds(20);
constexpr Duration kCheckHold = seconds(6);     // bridges a brief pass
constexpr Duration kFlapPeriod = seconds(150);  // for three falls; a rolling restart takes longer
constexpr Duration kFlapHold = seconds(30);
constexpr std::size_t kFailingChecksMax = 4096;
constexpr std::size_t kCheckQuoteMax = 200;
constexpr std::size_t kCheckEvidenceMax = 8;  // each symptom that the check explains gets a copy
constexpr std::size_t kUsableSample = 16;     // instances that are tried before all of a service are read

// A sidecar fails along with its instance and its node, whose own checks already explain why.
bool repeats_other_failure(const model::Catalog& catalog, const model::Check& check) {
  const model::ServiceInstance* sidecar = catalog.instance(check.node_id.text(), check.service_id);
  if (sidecar == nullptr || !model::is_sidecar_row(*sidecar)) return false;
  return std::ranges::any_of(catalog.checks_on(check.node_id.text()), [sidecar](const model::Check* other) {
    return other->status != model::CheckStatus::Passing &&
           (other->service_id.empty() || model::same_name(other->service_id, sidecar->proxy->service_id));
  });
}

const model::Check* check_at(const model::Catalog& catalog, ByteView key) {
  const std::string_view node_id = model::node_of_key(key);
  return catalog.check(node_id, key.substr(node_id.size() + 1));
}

struct Place {         // a host or a zone
  std::size_t up = 0;  // hosts
  std::size_t down = 0;
  bool all_stopped = true;                                         // cleanly, of those that are down
  std::vector<std::pair<CheckProblem*, std::string_view>> checks;  // critical ones, and their output
};

// Checks that begin to fail together implicate their place, if the services work elsewhere or are many.
void blame_place(const std::string& id, Place& place, const std::map<std::string, bool>& usable) {
  if (place.checks.size() < 2) return;
  std::ranges::sort(place.checks, {}, [](const auto& entry) { return entry.first->began; });
  const WallTime middle = place.checks[place.checks.size() / 2].first->began;
  std::erase_if(place.checks, [&](const auto& one) { return abs(one.first->began - middle) > seconds(30); });
  std::set<std::string> services;
  std::set<std::string> hosts;
  std::string_view output = place.checks[0].second;
  for (const auto& [check, text] : place.checks) {
    services.insert(check->problem.services.at(0));
    hosts.insert(check->problem.node);
    while (!text.ends_with(output)) output.remove_prefix(std::min(output.find(": "), output.size() - 1) + 1);
  }
  const bool zone = id.starts_with("zone");
  const auto spared = std::ranges::count_if(services, [&](const auto& name) { return usable.at(name); });
  const bool widespread = hosts.size() > 1 && hosts.size() * 2 > place.up;
  // Two unrelated faults may share a host, but hardly the error of their checks.
  if (zone ? spared < 2 || !widespread : (spared < 2 || output.empty()) && services.size() < 3) return;
  const std::string where = zone ? "in " + id : "on host " + *hosts.begin();
  for (const auto& entry : place.checks) {
    model::Problem& problem = entry.first->problem;
    problem.id = id, problem.kind = "host", problem.rule = zone ? model::ProblemRule("zone") : "host",
    problem.service.clear();
    problem.title = "Health checks of several services fail " + where;
    problem.cause =
        fmt::format("Checks of {} services began to fail together {}{}{}.", services.size(), where,
                    output.empty() ? "" : ", all with: ", output.substr(output.starts_with(' ') ? 1 : 0));
    problem.actions = {advice_action("Check the resources, network and latest changes " + where + "."),
                       doctor_action(problem.node)};
  }
}

}  // namespace

bool has_usable_instance(const model::Catalog& catalog, std::string_view service) {
  for (const model::InstanceView& view : catalog.unjoined_instances_of(service, kUsableSample)) {
    const auto excludes = [&view](const model::Check* check) {
      return check->status == model::CheckStatus::Critical &&
             (check->service_id.empty() || model::same_name(check->service_id, view.instance->id));
    };
    const std::string& node_id = view.instance->node_id.text();
    if (catalog.node(node_id) != nullptr && std::ranges::none_of(catalog.checks_on(node_id), excludes))
      return true;
  }
  return std::ranges::any_of(catalog.instances_of(service),
                             [](const auto& view) { return view.status != model::CheckStatus::Critical; });
}

model::Problem diagnose_check(const CheckProblem& check, const ProblemInput& input) {
  model::Problem problem = check.problem;
  for (auto event = input.events.rbegin(); event != input.events.rend(); ++event) {
    if (event->node != problem.node || event->time < problem.since - minutes(2) ||
        !is_before_step(*event, problem.since))
      continue;
    const bool own = event->name == event->node || lists(*event, problem.service);
    if (!own || !event->kind.in({"service", "restart", "node"})) continue;
    problem.events.push_back(*event);
    if (!problem.rule.in({"check", "flapping"}) || event->action != "changed" || event->time > problem.since)
      continue;
    if (problem.cause.size() < 200) problem.cause += " This began just after a change: " + event->summary;
    problem.actions.push_back(advice_action("Revert that change if it was a mistake."));
  }
  if (check.instance.empty() || problem.rule == "maintenance") return problem;
  const StepRange range{problem.since, check.recovered.value_or(input.now)};
  const auto shortage =
      find_shortage(input, {problem.service, problem.node + "/" + check.instance, range, 1});
  // The application may simply have stopped, so a busy host is not enough.
  if (shortage && (shortage->felt || !shortage->delays())) name_shortage(problem, *shortage);
  return problem;
}

void CheckWatch::update(const model::Catalog& catalog, WallTime now,
                        std::span<const model::ProblemEvent> events,
                        const model::RowTable<model::Member>& members) {
  follow_changes(catalog);
  const std::pair indexes{catalog.checks_index(), catalog.instances_index()};
  bool changed =
      std::exchange(indexes_, indexes) != indexes || (truncated_ && failing_.size() < kFailingChecksMax);
  if (changed) scan(catalog, now, members);
  for (const model::ProblemEvent& event : events)
    if (is_instance_restart(event) && now - event.time < kFlapPeriod) changed |= note_restart(catalog, event);
  for (auto& [key, failing] : failing_) {
    // Planned work is quiet while there are other instances, and its checks then get the usual time to pass.
    if (failing.planned && !failing.outage) failing.problem.since = now;
    Duration hold = kCheckHold;
    if (failing.flapping) hold = std::max(kFlapHold, failing.falls.back() - failing.falls[0]);
    const bool reported = failing.recovered
                              ? (failing.reported || failing.flapping) && now - *failing.recovered < hold
                              : failing.flapping || now - failing.problem.since >= kCheckLasts;
    const bool stays_down = failing.flapping && !failing.recovered && now - failing.falls.back() >= hold;
    changed |= stays_down;
    failing.flapping = failing.flapping && reported && !stays_down;
    changed |= std::exchange(failing.reported, reported) != reported;
  }
  const Duration memory = truncated_ ? Duration{} : kFlapPeriod;
  changed |=
      std::erase_if(failing_, [&](const auto& entry) {
        return entry.second.recovered && !entry.second.reported && now - *entry.second.recovered >= memory;
      }) > 0;
  if (changed) describe(catalog);
}

// A crash loop never keeps a check critical for long.
void CheckWatch::note_fall(Failing& failing, WallTime now) {
  if (failing.falls.size() == 3) failing.falls.erase(failing.falls.begin());
  failing.falls.push_back(now);
  if (failing.flapping || failing.falls.size() < 3 || now - failing.falls[0] > kFlapPeriod) return;
  failing.flapping = true;
  failing.problem.since = failing.falls[0];
}

// A restart counts as a check that failed and passed again.
bool CheckWatch::note_restart(const model::Catalog& catalog, const model::ProblemEvent& event) {
  const std::string node_id(catalog.node_id_of(event.node));
  const std::string id = model::instance_subject(event.name).instance;
  for (auto at = failing_.lower_bound({node_id, {}}); at != failing_.end() && at->first.first == node_id;
       ++at) {
    const Failing& other = at->second;
    const bool drained =
        other.check.is_maintenance() && (other.check.service_id.empty() || other.check.service_id == id);
    const bool known = drained || at->first.second == event.name;
    if (known && event.time < other.recovered.value_or(event.time) + seconds(drained ? 20 : 5)) return false;
  }
  if (failing_.size() >= kFailingChecksMax) return false;
  Failing& failing = failing_[{node_id, event.name}];
  failing.node = event.node;
  failing.check.service_id = id;
  failing.check.service_name = event.services.front();
  failing.problem.services = event.services;
  failing.recovered = event.time;
  note_fall(failing, event.time);
  return true;
}

void CheckWatch::follow_changes(const model::Catalog& catalog) {
  for (Bytes& key : catalog.keys_changed_since(seen_, model::kTableChecks)) {
    const model::Check* check = check_at(catalog, key);
    if (check == nullptr || check->status == model::CheckStatus::Passing)
      unhealthy_.erase(key);
    else
      unhealthy_.insert(std::move(key));
  }
  for (const Bytes& id : catalog.keys_changed_since(seen_, model::kTableNodes)) {
    if (const model::Node* node = catalog.node(id)) ++hosts_in_zone_[std::string(zone_of(*node))];
    const model::Node* before = seen_.node(id);
    if (before == nullptr) continue;
    const std::string zone(zone_of(*before));
    if (--hosts_in_zone_[zone] == 0) hosts_in_zone_.erase(zone);
  }
  seen_ = catalog;
}

std::vector<const model::Check*> CheckWatch::checks_in(model::CheckStatus status) const {
  std::vector<const model::Check*> checks;
  for (const Bytes& key : unhealthy_) {
    const model::Check* check = check_at(seen_, key);
    if (check != nullptr && check->status == status) checks.push_back(check);
  }
  return checks;
}

void CheckWatch::scan(const model::Catalog& catalog, WallTime now,
                      const model::RowTable<model::Member>& members) {
  truncated_ = false;
  for (auto& [key, failing] : failing_) {
    const model::Check* check = catalog.check(key.first, key.second);
    if (!failing.recovered && (check == nullptr || check->status == model::CheckStatus::Passing))
      failing.recovered = now;
  }
  std::set<CheckKey> drained;  // node ID and instance ID
  for (const model::Check* check : checks_in(model::CheckStatus::Critical))
    if (check->is_maintenance()) drained.emplace(check->node_id.text(), check->service_id);
  for (const model::CheckStatus status : {model::CheckStatus::Critical, model::CheckStatus::Warning}) {
    for (const model::Check* check : checks_in(status)) {
      const model::Node* node = catalog.node(check->node_id.text());
      const CheckKey key{check->node_id.text(), check->check_id};
      if (node == nullptr || repeats_other_failure(catalog, *check)) continue;
      const bool added = !failing_.contains(key);
      truncated_ = truncated_ || (added && failing_.size() >= kFailingChecksMax);
      if (added && truncated_) continue;
      Failing& failing = failing_[key];
      const bool falls = added || std::exchange(failing.recovered, std::nullopt).has_value();
      if (falls && !failing.reported) failing.began = failing.problem.since = now;
      failing.planned =
          model::is_scaled_in(catalog, members, key.first) ||
          (key.second != model::kSerfHealth &&
           (drained.contains({key.first, ""}) || drained.contains({key.first, check->service_id})));
      if (falls && status == model::CheckStatus::Critical && !check->service_id.empty() && !failing.planned)
        note_fall(failing, now);
      failing.node = node->name;
      failing.check = *check;
      failing.check.output = cut_text(
          model::with_masked_urls(check->output.empty() ? check->notes : check->output), kCheckQuoteMax);
      std::vector<std::string>& services = failing.problem.services = {};
      add_name(services, check->service_name);
      if (!check->service_id.empty()) continue;
      for (const model::ServiceInstance* instance : catalog.instances_on(key.first))
        if (!model::is_sidecar_row(*instance)) add_name(services, instance->name);
    }
  }
}

void CheckWatch::describe(const model::Catalog& catalog) {
  std::map<std::string_view, bool> down;  // by host: whether it was stopped cleanly
  for (const auto& [key, failing] : failing_)
    if (key.second == model::kSerfHealth && (!failing.recovered || failing.reported))
      down[failing.node] = failing.check.output == model::kAgentStoppedOutput;
  std::map<std::string, Place> places;  // by problem ID
  for (const auto& [zone, hosts] : hosts_in_zone_) places["zone " + zone].up = hosts;
  for (const auto& [name, stopped] : down) {
    const model::Node* node = catalog.node_by_name(name);
    if (node == nullptr || node->name != name) continue;
    Place& zone = places[fmt::format("zone {}", zone_of(*node))];
    --zone.up;
    ++zone.down;
    zone.all_stopped = zone.all_stopped && stopped;
  }
  problems_.clear();
  problems_.reserve(failing_.size());  // `places` points into it
  by_service_.clear();
  std::map<std::string, bool> usable;
  std::map<CheckKey, std::map<CheckKey, model::Problem*>> alike;  // by service and check name, then instance
  for (auto& [key, failing] : failing_) {
    // The other checks of a host whose agent is down are stale.
    if (key.second != model::kSerfHealth && down.contains(failing.node)) continue;
    if (failing.check.check_id.empty() && !failing.flapping) continue;
    const model::Node* node = catalog.node(key.first);
    const std::string zone(node != nullptr ? zone_of(*node) : "");
    const Place& around = places["zone " + zone];
    model::Problem problem = describe(failing, catalog, around.up == 0 && around.down > 1 ? zone : "");
    if (problem.rule == "zone" && around.all_stopped)
      problem.cause =
          fmt::format("All agents in zone {} were stopped, so their instances get no calls.", zone);
    if (!failing.recovered) failing.outage = false;
    for (const std::string& service : problem.services) {
      const auto [at, added] = usable.try_emplace(service);
      if (added) at->second = has_usable_instance(catalog, service);
      if (at->second || failing.recovered || failing.check.status != model::CheckStatus::Critical) continue;
      problem.severity = model::ProblemSeverity::Critical;
      failing.outage = true;
      if (problem.evidence.size() >= kCheckEvidenceMax) continue;
      problem.evidence.push_back(fmt::format("{} has no healthy instance.", service));
      problem.named_services.push_back(service);
    }
    problems_.push_back({std::move(problem), failing.reported, failing.outage, failing.planned,
                         failing.recovered, failing.began, failing.check.service_id});
    if (problems_.back().problem.rule != "check" || failing.check.service_name.empty() || failing.planned ||
        failing.check.status != model::CheckStatus::Critical || (failing.recovered && !failing.reported))
      continue;
    auto& peers = alike[{failing.check.service_name, failing.check.name}];
    if (!failing.recovered) peers[{key.first, failing.check.service_id}] = &problems_.back().problem;
    for (const std::string& id : {"node " + failing.node, "zone " + zone})
      if (id != "zone ") places[id].checks.emplace_back(&problems_.back(), failing.check.output);
  }
  for (const auto& [key, all] : alike) {
    if (all.size() < 2 || all.size() != catalog.instance_count(key.first)) continue;
    for (const auto& entry : all)
      entry.second->cause = fmt::format("All {} instances of {} fail the same check.", all.size(), key.first);
  }
  for (auto& [id, place] : places) blame_place(id, place, usable);  // a zone overrides its hosts
  for (const CheckProblem& failing : problems_)
    for (const std::string& service : failing.problem.services) by_service_[service].push_back(&failing);
}

model::Problem CheckWatch::describe(const Failing& failing, const model::Catalog& catalog,
                                    const std::string& lost_zone) {
  const model::Check& check = failing.check;
  const std::string& node = failing.node;
  const bool of_node = check.service_id.empty();
  const bool over = failing.recovered.has_value();
  const std::string_view status = enum_text(check.status);
  const std::string subject =
      of_node ? "Host " + node
              : fmt::format("Instance {} of {} on {}", check.service_id, check.service_name, node);
  model::Problem problem;
  if (check.check_id == model::kSerfHealth && !lost_zone.empty()) {
    problem = basic_problem("zone " + lost_zone, "zone", fmt::format("Zone {} is down", lost_zone),
                            "All agents in zone " + lost_zone +
                                " have stopped or cannot be reached, so their instances get no calls.",
                            fmt::format("Check the network and the hosts of zone {}.", lost_zone));
  } else if (check.check_id == model::kSerfHealth) {
    const bool stopped = check.output == model::kAgentStoppedOutput;
    const char* state = stopped ? "was stopped, so its instances get no calls"
                                : "has stopped or cannot be reached, so its instances get no calls";
    if (over)
      state = catalog.node(check.node_id.text()) == nullptr ? "was down, and its host has since been removed"
                                                            : "was down, and has since returned";
    problem = basic_problem(
        "", "agent-down", subject + " is down", fmt::format("The agent on {} {}.", node, state),
        stopped ? fmt::format("Start meshd on {}, or run its services on other hosts.", node)
                : fmt::format("Check that {} is up and reachable, and that meshd runs there.", node));
  } else if (check.is_maintenance()) {
    problem = basic_problem("", "maintenance", subject + " is in maintenance mode",
                            subject + (over ? " was in maintenance mode, which has since ended."
                                            : " gets no calls while maintenance mode is on."),
                            over ? ""
                                 : fmt::format("When the work is done, run 'meshctl undrain {}{}--node {}'.",
                                               check.service_id, of_node ? "" : " ", node));
    problem.events = {
        {failing.began, "check", check.check_id, "created", {}, node, subject + " was drained."}};
  } else if (failing.flapping) {
    problem =
        basic_problem("", "flapping", fmt::format("An instance of {} keeps failing", check.service_name),
                      subject + " repeatedly fails and recovers, as in a crash loop.",
                      fmt::format("Read the application's log on {}.", node));
  } else {
    problem = basic_problem(
        "", "check",
        fmt::format("A health check of {} is {}", of_node ? "host " + node : check.service_name, status),
        fmt::format("{} {} its check {}{}.", subject, over ? "failed" : "fails", check.check_id,
                    over ? ", which has since passed" : ""));
  }
  if (problem.id.empty()) problem.id = of_node ? "node " + node : "service " + check.service_name;
  problem.kind = check.check_id == model::kSerfHealth ? model::ProblemKind("host") : "check";
  problem.service = check.service_name;
  problem.named_nodes = {problem.node = node};
  problem.since = failing.problem.since;
  problem.services = failing.problem.services;
  if (problem.kind == "host") problem.severity = model::ProblemSeverity::Critical;
  if (problem.kind == "host")
    problem.actions.push_back(command_action("See which hosts are alive.", "members"));
  if (!check.output.empty())
    problem.evidence.push_back(fmt::format("Check {} on {} reports: {}", check.check_id, node, check.output));
  if (!of_node && catalog.has_service(check.service_name))
    problem.actions.push_back(
        command_action("List the instances and their health.", "services show", check.service_name));
  if (!over) problem.actions.push_back(command_action("List the failing checks.", "health --state", status));
  return problem;
}

std::span<const CheckProblem* const> CheckWatch::of(std::string_view service) const {
  const auto found = by_service_.find(service);
  return found == by_service_.end() ? std::span<const CheckProblem* const>() : found->second;
}

const CheckProblem* CheckWatch::outage_of(std::string_view service, std::string_view node) const {
  const CheckProblem* best = nullptr;
  for (const CheckProblem* check : of(service)) {
    if (check->recovered || (node.empty() ? !check->outage : check->problem.node != node)) continue;
    // The check that failed last took the last instance away.
    if (best == nullptr || check->problem.since > best->problem.since) best = check;
  }
  return best;
}

const CheckProblem* CheckWatch::recovery_after(std::string_view service, WallTime time) const {
  const CheckProblem* best = nullptr;
  for (const CheckProblem* check : of(service))
    if (check->recovered > time && (best == nullptr || check->outage)) best = check;
  return best;
}

}  // namespace mesh::server
