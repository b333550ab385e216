#include "server/problems/check_watch.h"

#include <fmt/format.h>

#include "base/text/utf8.h"
#include "model/acl/credentials.h"
#include "model/names.h"
#include "model/service/sidecar.h"
#include "server/problems/problem_text.h"

namespace mesh::server {
namespace {

constexpr Duration kCheckLasts = seconds(20);
constexpr Duration kCheckHold = seconds(6);  // bridges a brief pass
constexpr std::size_t kFlapFalls = 3;
constexpr Duration kFlapPeriod = seconds(45);  // shorter than two rounds of a rolling restart
constexpr Duration kFlapHold = seconds(30);
constexpr Duration kRecoveryMemory = minutes(6);
constexpr std::size_t kFailingChecksMax = 4096;
constexpr std::size_t kCheckQuoteMax = 200;
constexpr std::size_t kCheckEvidenceMax = 8;  // each symptom that the check explains gets a copy

bool is_maintenance_check(const model::Check& check) {
  return check.type == "maintenance" || check.check_id == "_node_maintenance" ||
         check.check_id.starts_with("_service_maintenance");
}

bool has_usable_instance(const model::Catalog& catalog, std::string_view service) {
  return std::ranges::any_of(catalog.instances_of(service),
                             [](const auto& view) { return view.status != model::CheckStatus::Critical; });
}

// A sidecar fails along with its instance and its node, whose own checks already explain why.
bool repeats_other_failure(const model::Catalog& catalog, const model::Check& check) {
  const model::ServiceInstance* sidecar = catalog.instance(check.node_id.text(), check.service_id);
  if (sidecar == nullptr || !model::is_sidecar_row(*sidecar)) return false;
  return std::ranges::any_of(catalog.checks_on(check.node_id.text()), [sidecar](const model::Check* other) {
    return other->status != model::CheckStatus::Passing &&
           (other->service_id.empty() || model::same_name(other->service_id, sidecar->proxy->service_id));
  });
}

std::string check_subject(const model::Check& check, std::string_view node) {
  if (check.service_id.empty()) return fmt::format("Host {}", node);
  return fmt::format("Instance {} of {} on {}", check.service_id, check.service_name, node);
}

}  // namespace

void CheckWatch::update(const model::Catalog& catalog, WallTime now) {
  const std::pair indexes{catalog.checks_index(), catalog.instances_index()};
  bool changed = indexes != indexes_ || (truncated_ && failing_.size() < kFailingChecksMax);
  indexes_ = indexes;
  if (changed) scan(catalog, now);
  const auto ended = [&](const auto& entry) {
    const Failing& failing = entry.second;
    const Duration hold = failing.flapping ? kFlapHold : kCheckHold;
    return failing.recovered && (!failing.lasting || now - *failing.recovered >= hold);
  };
  if (std::erase_if(failing_, ended) > 0) changed = true;
  for (auto& [key, failing] : failing_) {
    if (failing.lasting || now - failing.since < kCheckLasts) continue;
    failing.lasting = true;
    changed = true;
  }
  std::erase_if(recoveries_, [&](const auto& entry) { return now - entry.second.time > kRecoveryMemory; });
  std::erase_if(falls_, [&](const auto& entry) { return now - entry.second.back() > kFlapPeriod; });
  if (!changed) return;
  mark_lost_zones(catalog);
  describe(catalog);
}

// A crash loop never keeps a check critical for long.
void CheckWatch::note_fall(const CheckKey& key, Failing& failing, WallTime now) {
  if (falls_.size() >= kFailingChecksMax && !falls_.contains(key)) return;
  std::vector<WallTime>& falls = falls_[key];
  std::erase_if(falls, [&](WallTime fall) { return now - fall > kFlapPeriod; });
  if (falls.size() == kFlapFalls) falls.erase(falls.begin());
  falls.push_back(now);
  if (falls.size() < kFlapFalls) return;
  failing.since = std::min(failing.since, falls.front());
  failing.flapping = true;
  failing.lasting = true;
}

void CheckWatch::note_recovery(const Failing& failing, const model::Catalog& catalog, WallTime now) {
  const model::Problem problem = describe(failing, catalog);
  const std::string subject = check_subject(failing.check, failing.node);
  std::string cause =
      fmt::format("{} failed its check {}, which has since passed.", subject, failing.check.check_id);
  if (problem.kind == "host")
    cause = fmt::format("The agent on {} was down, and has since returned.", failing.node);
  if (problem.rule == "maintenance") cause = subject + " was in maintenance mode, which has since ended.";
  for (const std::string& service : failing.services) {
    if (has_usable_instance(catalog, service))
      recoveries_[service] = {now, failing.outage, problem.id, problem.rule, failing.node, cause};
  }
}

void CheckWatch::scan(const model::Catalog& catalog, WallTime now) {
  truncated_ = false;
  for (auto& [key, failing] : failing_) {
    const model::Check* check = catalog.check(key.first, key.second);
    if (failing.recovered || (check != nullptr && check->status != model::CheckStatus::Passing)) continue;
    failing.recovered = now;
    if (failing.check.status == model::CheckStatus::Critical) note_recovery(failing, catalog, now);
  }
  for (const model::CheckStatus status : {model::CheckStatus::Critical, model::CheckStatus::Warning}) {
    for (const model::Check* check : catalog.checks_in(status)) {
      const model::Node* node = catalog.node(check->node_id.text());
      const std::pair key{check->node_id.text(), check->check_id};
      if (node == nullptr || repeats_other_failure(catalog, *check)) continue;
      if (failing_.size() >= kFailingChecksMax && !failing_.contains(key)) {
        truncated_ = true;
        continue;
      }
      const auto [at, added] = failing_.try_emplace(key);
      Failing& failing = at->second;
      if (added) failing.since = now;
      if ((added || failing.recovered) && status == model::CheckStatus::Critical &&
          !check->service_id.empty() && !is_maintenance_check(*check))
        note_fall(key, failing, now);
      failing.recovered.reset();
      failing.node = node->name;
      failing.check.check_id = check->check_id;
      failing.check.service_id = check->service_id;
      failing.check.service_name = check->service_name;
      failing.check.type = check->type;
      failing.check.status = status;
      failing.check.output = cut_text(
          model::with_masked_urls(check->output.empty() ? check->notes : check->output), kCheckQuoteMax);
      failing.services.clear();
      add_name(failing.services, check->service_name);
      if (!check->service_id.empty()) continue;
      for (const model::ServiceInstance* instance : catalog.instances_on(key.first))
        if (!model::is_sidecar_row(*instance)) add_name(failing.services, instance->name);
    }
  }
}

void CheckWatch::mark_lost_zones(const model::Catalog& catalog) {
  if (std::ranges::none_of(failing_,
                           [](const auto& entry) { return entry.first.second == model::kSerfHealth; }))
    return;
  std::map<std::string, std::vector<Failing*>> zones;  // null for a live host
  for (const model::Node* node : catalog.nodes()) {
    const auto zone = node->meta.find(model::kZoneMeta);
    if (zone == node->meta.end()) continue;
    const auto found = failing_.find({node->id.text(), std::string(model::kSerfHealth)});
    zones[zone->second].push_back(found == failing_.end() ? nullptr : &found->second);
  }
  for (const auto& [zone, hosts] : zones) {
    const bool lost = hosts.size() > 1 && std::ranges::find(hosts, nullptr) == hosts.end();
    for (Failing* host : hosts) {
      if (host != nullptr) host->zone = lost ? zone : std::string();
    }
  }
}

void CheckWatch::describe(const model::Catalog& catalog) {
  std::set<std::string_view> down;
  for (const auto& [key, failing] : failing_) {
    if (key.second == model::kSerfHealth) down.insert(failing.node);
  }
  problems_.clear();
  std::map<std::string, bool> usable;
  for (auto& [key, failing] : failing_) {
    // The other checks of a host whose agent is down are stale.
    if (key.second != model::kSerfHealth && down.contains(failing.node)) continue;
    model::Problem problem = describe(failing, catalog);
    for (const std::string& service : failing.services) {
      const auto [at, added] = usable.try_emplace(service);
      if (added) at->second = has_usable_instance(catalog, service);
      if (at->second || failing.check.status != model::CheckStatus::Critical) continue;
      problem.severity = model::ProblemSeverity::Critical;
      failing.outage = true;
      if (problem.evidence.size() >= kCheckEvidenceMax) continue;
      problem.evidence.push_back(fmt::format("{} has no healthy instance.", service));
      problem.named_services.push_back(service);
    }
    problems_.push_back({std::move(problem), failing.lasting});
  }
}

model::Problem CheckWatch::describe(const Failing& failing, const model::Catalog& catalog) {
  const model::Check& check = failing.check;
  const bool of_node = check.service_id.empty();
  const std::string subject = check_subject(check, failing.node);
  model::Problem problem;
  problem.id = of_node ? "node " + failing.node : "service " + check.service_name;
  problem.kind = "check";
  problem.severity = model::ProblemSeverity::Warning;
  problem.service = check.service_name;
  problem.node = failing.node;
  problem.since = failing.since;
  problem.services = failing.services;
  problem.named_nodes = {failing.node};
  if (check.check_id == model::kSerfHealth) {
    problem.kind = "host";
    problem.rule = failing.zone.empty() ? "agent-down" : "zone";
    problem.severity = model::ProblemSeverity::Critical;
    problem.title =
        failing.zone.empty() ? subject + " is down" : fmt::format("Zone {} is down", failing.zone);
    problem.cause = fmt::format(
        "The agent on {} has stopped or cannot be reached, so its instances get no calls.", failing.node);
    problem.actions = {advice_action(fmt::format(
                           "Check that {} is up and reachable, and that meshd runs there.", failing.node)),
                       command_action("See which hosts are alive.", "members")};
    if (!failing.zone.empty()) {
      problem.id = "zone " + failing.zone;
      problem.cause = fmt::format(
          "All agents in zone {} have stopped or cannot be reached, so their instances get no calls.",
          failing.zone);
      problem.actions[0].text = fmt::format("Check the network and the hosts of zone {}.", failing.zone);
    }
  } else if (is_maintenance_check(check)) {
    problem.rule = "maintenance";
    problem.title = subject + " is in maintenance mode";
    problem.cause = subject + " gets no calls while maintenance mode is on.";
    problem.actions = {
        advice_action(fmt::format("When the work is done, end maintenance mode on {}.", failing.node))};
  } else if (failing.flapping) {
    problem.rule = "flapping";
    problem.title = fmt::format("A health check of {} is flapping", check.service_name);
    problem.cause = fmt::format("{} repeatedly fails its check {} and recovers, as in a crash loop.", subject,
                                check.check_id);
    problem.actions = {advice_action(fmt::format("Read the application's log on {}.", failing.node))};
  } else {
    problem.rule = "check";
    problem.title =
        fmt::format("A health check of {} is {}", of_node ? "host " + failing.node : check.service_name,
                    check.status == model::CheckStatus::Critical ? "critical" : "warning");
    problem.cause = fmt::format("{} fails its check {}.", subject, check.check_id);
  }
  if (!check.output.empty())
    problem.evidence.push_back(
        fmt::format("Check {} on {} reports: {}", check.check_id, failing.node, check.output));
  if (!of_node && catalog.has_service(check.service_name))
    problem.actions.push_back(
        command_action("List the instances and their health.", "services show", check.service_name));
  problem.actions.push_back(
      command_action("List the failing checks.", "health --state",
                     check.status == model::CheckStatus::Critical ? "critical" : "warning"));
  return problem;
}

const CheckProblem* CheckWatch::outage_of(std::string_view service, std::string_view node) const {
  const CheckProblem* best = nullptr;
  for (const CheckProblem& candidate : problems_) {
    const model::Problem& problem = candidate.problem;
    if (node.empty() ? problem.severity != model::ProblemSeverity::Critical : problem.node != node) continue;
    if (std::ranges::find(problem.services, service) == problem.services.end()) continue;
    // The check that failed last took the last instance away.
    if (best == nullptr || problem.since > best->problem.since) best = &candidate;
  }
  return best;
}

const CheckRecovery* CheckWatch::recovery_after(std::string_view service, WallTime time) const {
  const auto found = recoveries_.find(service);
  return found != recoveries_.end() && found->second.time > time ? &found->second : nullptr;
}

}  // namespace mesh::server
