#include "server/membership/cluster_service.h"

#include "base/clock.h"
#include "server/consensus/raft_peers.h"
#include "server/membership/server_status.h"
#include "server/state/members.h"

namespace mesh::server {

void ClusterService::serve(RpcService& rpc) {
  // A removed member may call, but learns only that it was removed.
  const auto check = [this](const State& state, const AnyRequest& request) {
    return removed(request.peer) ? Result<Caller>(Caller())
                                 : authorized(state, request.peer, {}, Wish::ReadCatalog);
  };
  const Permission member(check, Freshness::Local);
  rpc.add<model::StatusRequest>({model::kStatusPath, member, retry_safe, rpc.any_server()}, this,
                                &ClusterService::status);
  rpc.add<model::StatusRequest>({model::kLeaderStatusPath, member, retry_safe, rpc.leader()}, this,
                                &ClusterService::status);
  rpc.add<model::TransferRequest>({model::kTransferPath, Wish::LeadCluster, retry_unsafe, rpc.leader()}, this,
                                  &ClusterService::transfer);
}

bool ClusterService::removed(const net::RpcPeer& peer) const {
  return is_removed(parts_.state(), peer.id) || (told_removed_ && peer.kind == net::RpcPeer::Kind::Local);
}

Result<model::StatusResponse> ClusterService::status(const Request<model::StatusRequest>& request) const {
  model::StatusResponse response;
  response.removed = removed(request.peer);
  if (response.removed) return response;
  const State& state = parts_.state();
  const raft::Core& core = parts_.host.core();
  response.leader = server_address(state, core.leader());
  if (response.leader.empty())
    response.leader = parts_.transport.address_of(core.leader());  // not told yet, or no rows yet
  response.peers = voter_addresses(state, core.configuration());
  response.servers = server_statuses(state, core, parts_.loop.now());
  const model::Cluster* cluster = state.catalog().cluster();
  if (cluster != nullptr) response.cluster_id = cluster->id;
  response.autopilot = cluster != nullptr && cluster->autopilot ? *cluster->autopilot : autopilot_;
  response.term = core.term().value();
  response.commit_index = core.commit().value();
  response.applied_index = core.applied().value();
  response.state_hash = fmt::format("{:016x}", state.hash());
  response.kv_bytes = state.kv().bytes();
  response.kv_bytes_max = kv_bytes_max_;
  response.time = parts_.clock.now();
  response.clock = wall_now();
  response.cluster_time = state.clock().time;
  const bool is_local = request.peer.kind == net::RpcPeer::Kind::Local;
  if (const model::Member* member = state.member(is_local ? parts_.node_id : request.peer.id))
    response.allowed_services = member->services;
  for (model::ServerStatus& server : response.servers)
    server.clock_ahead = parts_.clock.error_of(raft::ServerId(server.server_id));
  return response;
}

void ClusterService::transfer(const Request<model::TransferRequest>& request, net::RpcReply reply) const {
  const State& state = parts_.state();
  const Result<raft::ServerId> target = find_server(state, request.message.server);
  if (!target.ok()) return reply.finish(target.error());
  if (*target != parts_.host.core().self() && parts_.host.core().configuration().voters.size() == 1)
    return reply.finish(
        error(Code::Precondition, "cannot transfer leadership: this server is the only voter"));
  model::TransferResponse response;
  const model::Server* self = state.catalog().server(parts_.host.core().self().value());
  if (self != nullptr) response.before = self->name;
  if (*target == parts_.host.core().self()) return reply.finish(encode(response));  // it leads already
  parts_.host.hand_over_to(*target, [response, reply = std::move(reply)](const Status& done) mutable {
    reply.finish(done.ok() ? Result<Bytes>(encode(response)) : done.error());
  });
}

void ClusterService::on_changes(const model::ChangeSet& changes) {
  const State& state = parts_.state();
  bool servers_changed = false;
  for (const model::RowChange& row : changes.rows) {
    if (row.table_id == model::kTableServers) servers_changed = true;
    if (row.table_id == model::kTableMembers && is_removed(state, row.key)) parts_.transport.drop(row.key);
  }
  if (servers_changed) parts_.transport.set_peers(raft_peers(state));
}

void ClusterService::on_loaded() {
  parts_.transport.set_peers(raft_peers(parts_.state()));
  parts_.state().members().each({}, [this](const Bytes& node_id, const model::Member& member) {
    if (member.revoked_at) parts_.transport.drop(node_id);
  });
}

}  // namespace mesh::server
