#include "server/traffic/rollout_service.h"

#include <algorithm>

#include "base/telemetry/log.h"
#include "net/loop/loop.h"
#include "server/state/agent_levels.h"
#include "server/state/levels.h"

namespace mesh::server {

void RolloutService::serve(RpcService& rpc) {
  rpc.add<model::RolloutReport>({model::kRolloutReportPath, Wish::ReadCatalog, retry_safe, rpc.leader()},
                                this, &RolloutService::take);
  rpc.add<model::RolloutReport>({model::kRolloutPath, Wish::ReadCatalog, retry_safe, rpc.leader()},
                                this, &RolloutService::read);
}

void RolloutService::take(const Request<model::RolloutReport>& request, net::RpcReply reply) {
  const std::string& node_id = request.peer.id.empty() ? parts_.node_id : request.peer.id;
  told_.insert_or_assign(node_id, Told{request.message, parts_.loop.now()});
  record_level(node_id, std::max(request.message.level, model::kUnreportedAgentLevel), std::move(reply));
}

// An agent repeats a report that fails. Raising the cluster's level changes the policy hash, so every
// agent reports again as soon as levels can be stored.
void RolloutService::record_level(const std::string& node_id, std::uint32_t level, net::RpcReply reply) {
  const State& state = parts_.state();
  const model::Member* member = state.member(node_id);
  if (member == nullptr || !cluster_supports(state, model::kAgentLevelsSince) || agent_level(state, *member) == level)
    return reply.finish(Bytes());
  if (const Status able = check_agent_level(state, member->name, level, state.time()); !able.ok())
    LOG_ERROR("a host was downgraded and gets no more service certificates", {"why", able.error()});
  parts_.propose(model::make_command(model::AgentLevelCommand{member->node_id, level}),
                 [reply = std::move(reply)](Result<Bytes> result) mutable { reply.finish(std::move(result)); });
}

Result<model::Rollout> RolloutService::read(const Request<model::RolloutReport>& request) const {
  const State& state = parts_.state();
  const std::uint32_t needed = std::min(level_in_force(state), request.message.level == 0 ? model::kDefaultRolloutLevel : request.message.level);
  const std::uint64_t hash = policy_hash(state.catalog());
  // Release 0.1 does not receive this table. rule_beyond() finds the entries that it would have to enforce.
  const std::uint64_t older_hash = hash - state.catalog().table_hash(model::kTableExtendedConfig);
  const auto is_current = [&](const model::RolloutReport& report) {
    return report.hash == (report.level < model::kExtendedCatalogLevel ? older_hash : hash);
  };
  model::Rollout rollout;
  std::map<std::uint32_t, bool> enforces;  // by agent level: whether it enforces every rule
  state.members().each({}, [&](const Bytes& id, const model::Member& member) {
    if (member.revoked_at) return;
    ++rollout.nodes;
    const std::uint32_t level = agent_level(state, member);
    if (level < needed) rollout.outdated.push_back(member.name);
    const auto [known, first] = enforces.try_emplace(level);
    if (first) known->second = rule_beyond(state, level, state.time()).empty();
    const auto told = told_.find(id);
    if (told != told_.end() && is_current(told->second.report) && known->second) return void(++rollout.applied);
    const model::Check* health = state.catalog().check(id, model::kSerfHealth);
    model::RolloutNode node{.name = member.name, .alive = health != nullptr && health->status != model::CheckStatus::Critical};
    if (told != told_.end()) node.index = told->second.report.index, node.age = parts_.loop.now() - told->second.at;
    rollout.behind.push_back(std::move(node));
  });
  std::sort(rollout.behind.begin(), rollout.behind.end(), [](const auto& a, const auto& b) { return a.name < b.name; });
  std::sort(rollout.outdated.begin(), rollout.outdated.end());
  add_entries(state.catalog(), rollout);
  return rollout;
}

}  // namespace mesh::server
