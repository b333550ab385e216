#include "server/problems/standalone_problems.h"

#include <fmt/format.h>

#include "base/text/scan.h"
#include "model/policy/authorize.h"
#include "server/problems/problem_text.h"
#include "server/problems/symptom.h"

namespace mesh::server {

model::Problem finding_problem(const HostFinding& found) {
  const model::Finding& finding = found.finding;
  model::Problem problem;
  problem.id = "finding " + finding.check;
  if (is_among(finding.check, "services protocol gateways peering")) problem.id += " " + finding.where;
  problem.kind = "host";
  problem.rule = "finding";
  problem.severity = finding.level == model::FindingLevel::Error ? model::ProblemSeverity::Critical
                                                                 : model::ProblemSeverity::Warning;
  problem.node = found.node;
  problem.since = found.since;
  problem.named_nodes = {found.node};
  problem.named_agents = {found.node};
  problem.title = fmt::format("Doctor's {} check fails on {}", finding.check, found.node);
  problem.cause = fmt::format("On {}, doctor's {} check reports: {}{}{}", found.node, finding.check,
                              finding.where, finding.where.empty() ? "" : ": ", finding.what);
  if (!finding.fix.empty())
    problem.actions.push_back(advice_action(fmt::format("On {}: {}", found.node, finding.fix)));
  problem.actions.push_back(doctor_action(found.node));
  return problem;
}

model::Problem unresponsive_problem(const std::string& source, const std::string& destination,
                                    WallTime since) {
  model::Problem problem;
  problem.id = "service " + destination;
  problem.kind = "errors";
  problem.rule = "stalled";
  problem.severity = model::ProblemSeverity::Critical;
  problem.service = destination;
  problem.services = {destination};
  if (!model::is_node_source(source)) add_name(problem.services, source);
  problem.named_services = {source};
  problem.since = since;
  problem.has_traffic = true;
  problem.title = fmt::format("{} does not respond", destination);
  problem.cause = fmt::format(
      "{0} has stopped responding on its open connections: {1} sends data to it and receives none.",
      destination, source);
  problem.actions = {
      advice_action(fmt::format("Check whether {} is frozen, overloaded or waiting for a lock, and whether "
                                "the network drops its packets.",
                                destination))};
  return problem;
}

}  // namespace mesh::server
