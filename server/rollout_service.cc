#include "server/rollout_service.h"

#include <algorithm>

#include "net/loop.h"
#include "server/authorize.h"

namespace mesh::server {

void RolloutService::serve(net::RpcServer& server, LeaderCalls& calls) {
  const auto always = [](const Bytes&) { return true; };
  calls.handle(server, model::kRolloutReportPath, [this](const net::RpcRequest& request, net::RpcReply reply) { reply.finish(take(request)); }, always);
  calls.handle(server, model::kRolloutPath, [this](const net::RpcRequest& request, net::RpcReply reply) { reply.finish(encoded(read(request))); }, always);
}

Result<Bytes> RolloutService::take(const net::RpcRequest& request) {
  MESH_TRY(caller, authorized(parts_.state(), request.peer, {}, Wish::ReadCatalog));
  MESH_TRY(report, read_request<model::RolloutReport>(request, {}));
  told_.insert_or_assign(caller.node_id.empty() ? parts_.node_id : caller.node_id, Told{report, parts_.loop.now()});
  return Bytes();
}

Result<model::Rollout> RolloutService::read(const net::RpcRequest& request) const {
  const State& state = parts_.state();
  MESH_TRY_STATUS(authorized(state, request.peer, {}, Wish::ReadCatalog));
  const std::uint64_t hash = policy_hash(state.catalog());
  model::Rollout rollout;
  state.members().each({}, [&](const Bytes& id, const model::Member& member) {
    if (member.revoked_at) return;
    ++rollout.nodes;
    const auto told = told_.find(id);
    if (told != told_.end() && told->second.report.hash == hash) return void(++rollout.applied);
    const model::Check* health = state.catalog().check(id, model::kSerfHealth);
    model::RolloutNode node{.name = member.name, .alive = health != nullptr && health->status != model::CheckStatus::Critical};
    if (told != told_.end()) node.index = told->second.report.index, node.age = parts_.loop.now() - told->second.at;
    rollout.behind.push_back(std::move(node));
  });
  std::sort(rollout.behind.begin(), rollout.behind.end(), [](const auto& a, const auto& b) { return a.name < b.name; });
  add_entries(state.catalog(), rollout);
  return rollout;
}

}  // namespace mesh::server
