#include "server/state/members.h"

#include <algorithm>

#include "base/bytes.h"
#include "model/names.h"
#include "model/routing/terminating_gateway.h"
#include "model/rpc/protocol.h"
#include "net/crypto/crypto.h"
#include "server/state/agent_levels.h"
#include "server/state/levels.h"
#include "server/state/long_keys.h"

namespace mesh::server {

namespace {

Status check_secret(const State& state, const model::AdmitCommand& body) {
  const model::JoinToken* token = state.join_token(body.token_id);
  if (token != nullptr && net::equal_constant_time(token->secret_hash, body.secret_hash)) return {};
  return bad_join_token();
}

// REQUIRES check_secret.
Status check_use(const State& state, const model::AdmitCommand& body, WallTime time) {
  const model::JoinToken& token = *state.join_token(body.token_id);
  if (token.uses_left > 0 && token.expires_at > time && token.kind == body.member.kind) return {};
  return bad_join_token();
}

Status check_room(const State& state, const model::Member& member) {
  if (member.kind != model::JoinKind::Server) return {};
  if (state.catalog().cluster() == nullptr) return error(Code::Precondition, "the cluster is still being made");
  if (state.servers().size() < kServersMax || state.catalog().server_on(member.node_id) != nullptr) return {};
  return error(Code::Precondition, "the cluster has {} servers, which is the most there may be: join as an agent", kServersMax);
}

Status check_name_free(const State& state, std::string_view name, const model::NodeId& node_id) {
  const model::NodeId* holder = state.member_named(name);
  if (holder == nullptr || *holder == node_id) return {};
  return error(Code::Conflict,
               "the node name {} belongs to member {}, which lives or is a server: choose another, or let that host leave first ('meshctl "
               "cluster remove {}')", name, holder->text(), name);
}

Status check_own_leaf(const State& state, const model::Member& member, const model::LeafIssuedCommand& body) {
  if (member.key_hash != body.key_hash) {
    return error(Code::Denied, "node {} is bound to another key: join again under a new node id", member.name);
  }
  return body.node_name.empty() ? Status() : check_name_free(state, body.node_name, member.node_id);
}

Status check_service(const State& state, const model::Member& member, std::string_view service, bool on_demand) {
  if (!model::is_mesh_name(service, cluster_supports(state, model::kReservedNamesLevel))) return error(Code::Invalid, "\"{}\" is no name for a service of the mesh", service);
  if (!model::service_allowed(member.services, service)) {
    return error(Code::Denied, "the join token of node {} does not allow service {}", member.name, service);
  }
  const auto matches = [&](const model::ServiceInstance* instance) { return instance != nullptr && model::same_name(instance->name, service); };
  // Most instances have the service's name as their ID, which avoids a scan of the node.
  const bool found = matches(state.catalog().instance(member.node_id, service)) ||
                     std::ranges::any_of(state.catalog().instances_on(member.node_id), matches);
  if (found || on_demand || model::terminates_service(state.catalog(), member.node_id, service)) return {};
  return error(Code::NotFound, "service {} is not registered on node {}", service, member.name);
}

Status check_newcomer(const State& state, const net::RpcPeer& peer) {
  const std::string root = to_hex(peer.root_key_hash);
  for (const model::CaRoot* each : state.catalog().roots())
    if (!each->active && each->key_id == root) return error(Code::Denied, "node {} is unknown to this server, and its certificate was issued by a replaced root", peer.id);
  return {};
}

}  // namespace

Error bad_join_token() { return error(Code::Denied, "unknown, used up or expired join token"); }

bool is_admitted(const State& state, const model::AdmitCommand& body) {
  const model::Member* member = state.member(body.member.node_id);
  return member != nullptr && !member->revoked_at && member->key_hash == body.member.key_hash &&
         !body.token_id.empty() && member->token_id == body.token_id;
}

Status check_admit(const State& state, const model::AdmitCommand& body, WallTime time) {
  MESH_TRY_STATUS(check_secret(state, body));
  const model::Member* member = state.member(body.member.node_id);
  if (member != nullptr && member->revoked_at) {
    return error(Code::Denied, "node {} was removed from the cluster: join under a new node id",
                 member->node_id.text()).because(ErrorCause::NodeRemoved);
  }
  if (member != nullptr && member->key_hash != body.member.key_hash) {
    return error(Code::Conflict, "node {} is bound to another key: join under a new node id",
                 member->node_id.text());
  }
  if (!is_admitted(state, body)) {
    MESH_TRY_STATUS(check_use(state, body, time));
    MESH_TRY_STATUS(check_room(state, body.member));
  }
  MESH_TRY_STATUS(check_joins_level(state, body.member.kind, body.command_level));
  MESH_TRY_STATUS(check_agent_level(state, body.member.name, body.command_level, time));
  MESH_TRY_STATUS(check_long_key_join(state, body.member.name, body.command_level));
  return replaced_by(state, body) != nullptr ? Status() : check_name_free(state, body.member.name, body.member.node_id);
}

const model::Member* replaced_by(const State& state, const model::AdmitCommand& body) {
  const model::NodeId* holder = state.member_named(body.member.name);
  if (holder == nullptr || *holder == body.member.node_id) return nullptr;
  const model::Member* member = state.member(*holder);
  const model::Check* health = state.catalog().check(*holder, model::kSerfHealth);
  const bool dead = health != nullptr && health->status == model::CheckStatus::Critical;
  const bool reaped = member->down_since && state.catalog().node(*holder) == nullptr;
  return (dead || reaped) && member->kind == model::JoinKind::Agent ? member : nullptr;
}

bool is_removed(const State& state, std::string_view node_id) {
  const model::Member* member = state.member(node_id);
  return member != nullptr && member->revoked_at.has_value();
}

bool is_down(const State& state, const model::NodeId& node_id) {
  if (state.catalog().node(node_id) == nullptr) return true;
  const model::Check* health = state.catalog().check(node_id, model::kSerfHealth);
  return health != nullptr && health->status == model::CheckStatus::Critical;
}

bool is_reapable(const State& state, const model::Member& member) {
  if (member.kind != model::JoinKind::Agent || member.revoked_at || !is_down(state, member.node_id)) return false;
  if (member.ephemeral) return true;
  // Proxies need the node's row to match its certificate, which is still valid, with rules for node/NAME.
  return !state.lookups().restricts_node(member.name);
}

bool follows_time_jump(const State& state, WallTime now) {
  constexpr Duration kTimeJumpDoubt = hours(24);
  return state.clock().jumped_at && now - *state.clock().jumped_at < kTimeJumpDoubt;
}

bool is_reaped(const State& state, const model::Member& member) {
  return member.kind == model::JoinKind::Agent && !member.revoked_at && member.down_since &&
         state.catalog().node(member.node_id) == nullptr && state.catalog().server_on(member.node_id) == nullptr;
}

bool is_record_expired(const State& state, const model::Member& member, WallTime now) {
  if (member.kind != model::JoinKind::Agent || !member.revoked_at || *member.revoked_at + kRevokedAgentRetention > now) return false;
  const model::Removal* removal = state.catalog().removal(member.node_id.text());
  return removal == nullptr || removal->until <= now;
}

Status resolve_member_name(const State& state, model::MemberRevokeCommand& body) {
  if (body.name.empty()) return {};
  const model::NodeId* id = state.member_named(body.name);
  if (id == nullptr) return error(Code::NotFound, "the mesh has no node {}", body.name);
  body.node_id = *id;
  body.name.clear();
  return {};
}

Status check_not_last_server(const State& state, const model::NodeId& node_id) {
  if (state.catalog().server_on(node_id) == nullptr || state.servers().size() > 1) return {};
  return error(Code::Precondition,
               "this is the only server: without it there is no cluster; let others join first ('meshctl token join "
               "--server'); to end the mesh itself, stop the server, then 'meshctl leave --force'");
}

// No hash: a server of a release that tells none has passed the call on.
Status check_key(const model::Member& member, const net::RpcPeer& peer) {
  if (peer.key_hash.empty() || peer.key_hash == member.key_hash) return {};
  return error(Code::Denied, "this certificate names node {}, but does not match the key that it joined with", member.name);
}

Status check_speaks_as_server(const State& state, const net::RpcPeer& peer) {
  const model::Member* member = state.member(peer.id);
  if (member == nullptr) return check_newcomer(state, peer);
  if (member->revoked_at) return model::node_removed("node " + member->name);
  if (member->kind != model::JoinKind::Server) return error(Code::Denied, "node {} is not a server", member->name);
  return check_key(*member, peer);
}

Status check_may_have_leaf(const State& state, const model::NodeId& node_id, std::string_view service, bool on_demand) {
  const model::Member* member = state.member(node_id);
  if (member == nullptr) return error(Code::Denied, "node {} is no member of the cluster", node_id.text());
  if (member->revoked_at) {
    return model::node_removed("node " + member->name);
  }
  return service.empty() ? Status() : check_service(state, *member, service, on_demand);
}

Status check_leaf(const State& state, const model::LeafIssuedCommand& body) {
  MESH_TRY_STATUS(check_may_have_leaf(state, body.leaf.node_id, body.leaf.service, body.on_demand));
  const model::Member& member = *state.member(body.leaf.node_id);
  if (body.leaf.service.empty()) return check_own_leaf(state, member, body);
  return check_agent_level(state, member.name, agent_level(state, member), state.time());
}

const model::CaRoot* active_root(const std::vector<const model::CaRoot*>& roots) {
  const auto found = std::find_if(roots.begin(), roots.end(), [](const model::CaRoot* root) { return root->active; });
  return found == roots.end() ? nullptr : *found;
}

}  // namespace mesh::server
