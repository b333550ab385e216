#include "server/problems/rejected_hosts.h"

#include <algorithm>
#include <vector>

#include "base/ascii.h"
#include "server/problems/problem_text.h"

namespace mesh::server {

void RejectedHosts::on_member(const gossip::MemberEvent& event, const State& state, MonoTime now) {
  const std::string id = event.member.id.to_string();
  if (event.kind == gossip::MemberEventKind::Forgotten || gossip::gone(event.member.state)) {
    alive_.erase(id);
    rejected_since_.erase(id);
    return;
  }
  alive_.insert_or_assign(id, Host{printable_text(event.member.attributes.name), event.member.address});
  recheck(id, state, now);
}

void RejectedHosts::recheck(std::string_view node_id, const State& state, MonoTime now) {
  const auto host = alive_.find(node_id);
  if (host == alive_.end()) return;
  const model::Member* member = state.member(node_id);
  if (member == nullptr || member->revoked_at) {
    rejected_since_.try_emplace(host->first, now);
  } else {
    rejected_since_.erase(host->first);
  }
}

void RejectedHosts::recheck_all(const State& state, MonoTime now) {
  for (const auto& [id, host] : alive_) recheck(id, state, now);
}

std::optional<model::Problem> RejectedHosts::problem(MonoTime now, WallTime wall_time) const {
  constexpr std::size_t kRejectedHostsListed = 8;
  std::vector<std::string> names;
  std::vector<std::string> evidence;
  MonoTime first = now;
  for (const auto& [id, since] : rejected_since_) {
    if (now - since < kHostRejectedAfter) continue;
    const Host& host = alive_.at(id);
    first = std::min(first, since);
    names.push_back(host.name);
    if (evidence.size() < kRejectedHostsListed)
      evidence.push_back(
          fmt::format("{} is alive at {}, with node ID {}.", host.name, host.address.to_string(), id));
  }
  if (names.empty()) return std::nullopt;
  std::ranges::sort(names);
  model::Problem problem = cluster_problem(
      "cluster/rejected-hosts", "rejected-host", "The servers reject " + name_list(names),
      "A host that joined after a restored backup was written, or that was removed, is not a "
      "member. Its services are not in the catalog, and it gets no new intentions or certificates.",
      wall_time - (now - first));
  problem.actions = {
      advice_action("On each of these hosts, stop meshd, run 'meshctl leave --force' and join again.")};
  problem.severity = model::ProblemSeverity::Critical;
  problem.evidence = std::move(evidence);
  problem.named_nodes = std::move(names);
  trim_problem(problem);
  return problem;
}

}  // namespace mesh::server
