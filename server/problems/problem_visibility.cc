// Filters problems by ACL. Free text cannot be filtered, so a viewer gets either all of it or none.

#include "base/hash.h"
#include "model/acl/permit.h"
#include "model/policy/authorize.h"
#include "server/problems/problem_finder.h"
#include "server/problems/problem_text.h"

namespace mesh::server {
namespace {

using model::AclResource;

bool shows_all(model::Rights& rights, AclResource resource) {
  return rights.shows({resource, model::AclAccess::Read, {}, model::Need::Of::All});
}

bool shows_endpoint(model::Rights& rights, std::string_view name) {
  return name == "*" ? shows_all(rights, AclResource::Service) : rights.shows(model::to_read_endpoint(name));
}

bool shows_intentions(model::Rights& rights, std::string_view service) {
  return rights.shows(model::intentions_to(service, model::AclAccess::Read));
}

// The rule of the traffic history, for one end of a pair.
bool shows_calls_of(model::Rights& rights, std::string_view name) {
  if (!shows_endpoint(rights, name)) return false;
  return rights.allows(to_read(AclResource::Operator)) ||
         (!model::is_node_source(name) && shows_intentions(rights, name));
}

bool shows_change_kind(model::Rights& rights, const model::Problem& problem, model::EventKind kind) {
  if (kind->access == model::EventAccess::Named) return true;
  if (kind->access == model::EventAccess::Intentions) {
    const auto shown = [&](const std::string& name) {
      return model::is_node_source(name) || shows_intentions(rights, name);
    };
    return std::ranges::all_of(problem.services, shown) && std::ranges::all_of(problem.named_services, shown);
  }
  return rights.shows(to_read(AclResource::Operator)) && rights.shows(to_read(AclResource::Mesh)) &&
         rights.shows(to_read(AclResource::Peering)) && shows_endpoint(rights, "*");
}

bool shows_hop(model::Rights& rights, const model::ProblemHop& hop) {
  return (hop.source.empty() || shows_endpoint(rights, hop.source)) &&
         shows_endpoint(rights, hop.destination) &&
         (shows_calls_of(rights, hop.destination) ||
          (!hop.source.empty() && shows_calls_of(rights, hop.source)));
}

bool shows_details(model::Rights& rights, const model::Problem& problem) {
  using enum model::DetailAccess;
  const model::DetailAccess access = problem.rule->access;
  if (access == AclRead) return rights.shows(to_read(AclResource::Acl));
  if (access == AclWrite) return rights.shows(model::by_rule(to_write(AclResource::Acl)));
  if (access == AllNodes) return shows_all(rights, AclResource::Node);
  if (access == Certificates)
    return rights.shows(need_of(model::ConfigKind::InlineCertificate, {}, model::AclAccess::Read));
  const auto all = [](const auto& items, const auto& test) { return std::ranges::all_of(items, test); };
  const auto service = [&](const std::string& name) {
    return problem.has_traffic ? shows_calls_of(rights, name) : shows_endpoint(rights, name);
  };
  const auto endpoint = [&](const std::string& name) { return shows_endpoint(rights, name); };
  const auto node = [&](const auto& name) { return rights.shows(to_read(AclResource::Node, name)); };
  const auto agent = [&](const auto& name) { return rights.shows(to_read(AclResource::Agent, name)); };
  return (problem.node.empty() || node(problem.node)) && all(problem.services, service) &&
         all(problem.named_services, endpoint) &&
         all(problem.callers, [&](const auto& caller) { return endpoint(caller.name); }) &&
         all(problem.named_nodes, node) && all(problem.named_agents, agent) &&
         all(problem.path, [&](const auto& hop) { return shows_hop(rights, hop); }) &&
         all(problem.named_kinds, [&](const auto& kind) { return shows_change_kind(rights, problem, kind); });
}

std::string reduced_title(const model::Problem& problem, std::string_view service) {
  if (problem.denial) return fmt::format("Calls to or from {} are denied", service);
  if (problem.has_traffic)
    return fmt::format("Calls to or from {} are {}", service, problem.kind == "slow" ? "slow" : "failing");
  if (problem.rule == "finding") return fmt::format("A host of {} has a fault", service);
  return fmt::format("A health check that affects {} is failing", service);
}

// Only what the viewer could also learn from the traffic history or the summary.
std::optional<model::Problem> reduced_problem(model::Rights& rights, const model::Problem& problem) {
  const bool node = !problem.node.empty() && rights.shows(to_read(AclResource::Node, problem.node));
  model::Problem reduced{
      .severity = problem.severity, .kind = problem.kind, .rule = "hidden", .since = problem.since};
  reduced.cause = "The details involve services, hosts or changes that this token cannot read.";
  for (const std::string& service : problem.services) {
    if (problem.has_traffic ? shows_calls_of(rights, service) : node && shows_endpoint(rights, service))
      reduced.services.push_back(service);
  }
  if (std::ranges::find(reduced.services, problem.service) != reduced.services.end())
    reduced.service = problem.service;
  if (node && problem.rule->host_down) {
    reduced.node = problem.node;
    reduced.title = fmt::format("Host {} is down", problem.node);
  } else if (problem.rule == "join-token" && rights.shows(to_read(AclResource::Acl))) {
    reduced.title = "A join token needs to be replaced";
    reduced.cause = "It will soon admit no new hosts, or already admits none.";
    reduced.actions = {advice_action("Run 'meshctl problems' as root on a server, or with acl:write.")};
  } else if (reduced.services.empty()) {
    return std::nullopt;
  } else {
    const std::string& name = reduced.service.empty() ? reduced.services.front() : reduced.service;
    reduced.title = reduced_title(problem, name);
  }
  // The real ID is a hash of hidden names, against which a viewer could test guesses.
  reduced.id = fmt::format("{:016x}", xxh3_64(reduced.title));
  reduced.has_traffic = problem.has_traffic;
  reduced.denial = problem.denial;
  return reduced;
}

// Problems that the viewer cannot distinguish become one.
void add_reduced_problem(std::vector<model::Problem>& visible, model::Problem reduced) {
  const auto known = std::ranges::find(visible, reduced.id, &model::Problem::id);
  if (known == visible.end()) return visible.push_back(std::move(reduced));
  known->severity = std::max(known->severity, reduced.severity);
  known->since = std::min(known->since, reduced.since);
  known->denial = known->denial && known->service == reduced.service;  // else it is also a denied caller
  known->services.insert(known->services.end(), reduced.services.begin(), reduced.services.end());
  trim_problem(*known);
}

}  // namespace

std::vector<model::Problem> visible_problems(std::vector<model::Problem> problems, model::Rights& rights) {
  std::vector<model::Problem> visible;
  for (model::Problem& problem : problems) {
    if (rights.is_unrestricted() || shows_details(rights, problem)) {
      visible.push_back(std::move(problem));
    } else if (std::optional<model::Problem> reduced = reduced_problem(rights, problem)) {
      add_reduced_problem(visible, std::move(*reduced));
    }
  }
  return visible;
}

}  // namespace mesh::server
