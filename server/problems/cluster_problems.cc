#include "server/problems/cluster_problems.h"

#include <algorithm>

#include "model/names.h"
#include "server/problems/problem_text.h"

namespace mesh::server {
namespace {

int remaining_failure_tolerance(std::span<const model::ServerStatus> servers) {
  int voters = 0;
  int running = 0;
  for (const model::ServerStatus& server : servers) {
    if (server.role != model::ServerRole::Voter && server.role != model::ServerRole::Leader) continue;
    ++voters;
    if (!is_server_down(server)) ++running;
  }
  return std::max(running - voters / 2 - 1, 0);
}

model::Problem server_down_problem(const model::ServerStatus& server, WallTime now) {
  return {.id = "cluster/server/" + server.name,
          .kind = "cluster",
          .title = fmt::format("Server {} is down", server.name),
          .cause = "The leader has no contact with it. Its process has stopped, or its network has failed.",
          .rule = "server-down",
          .node = server.name,
          .since = std::chrono::floor<seconds>(now - server.last_contact.value_or(Duration{}))};
}

}  // namespace

bool is_server_down(const model::ServerStatus& server) {
  // A server without a name is being removed.
  return !server.name.empty() && server.last_contact.value_or(Duration{}) > kServerDownAfter;
}

void add_cluster_problems(std::vector<model::Problem>& problems, std::span<const model::ServerStatus> servers,
                          WallTime now) {
  const int tolerance = remaining_failure_tolerance(servers);
  for (const model::ServerStatus& server : servers) {
    if (!is_server_down(server)) continue;
    auto problem = std::ranges::find_if(problems, [&server](const model::Problem& other) {
      if (other.rule == "zone" && !other.node.empty())
        return std::ranges::find(other.named_nodes, server.name) != other.named_nodes.end();
      return other.rule == "agent-down" && model::same_name(other.node, server.name);
    });
    if (problem == problems.end()) problem = problems.insert(problem, server_down_problem(server, now));
    if (tolerance == 0) problem->severity = model::ProblemSeverity::Critical;
    problem->evidence.push_back(
        tolerance == 0 ? "The cluster has no failure tolerance left: losing another voter stops all writes."
                       : fmt::format("The cluster's failure tolerance is now {}.", tolerance));
    problem->actions.push_back(
        {.kind = "advice",
         .text =
             fmt::format("Run 'systemctl start meshd-server' on {}, or restore its network.", server.name)});
    problem->actions.push_back(command_action("Check the servers.", "cluster status"));
  }
  std::ranges::stable_sort(problems, std::greater(), &model::Problem::severity);
}

}  // namespace mesh::server
