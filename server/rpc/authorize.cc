#include "server/rpc/authorize.h"

#include "base/clock.h"
#include "base/text/base64.h"
#include "model/names.h"
#include "model/acl/address_claims.h"
#include "model/acl/permit.h"
#include "model/peering/forwarding.h"
#include "model/rpc/protocol.h"
#include "net/crypto/crypto.h"
#include "server/state/members.h"

namespace mesh::server {

namespace {

using Kind = net::RpcPeer::Kind;

// A clock that is behind must not revive an expired token.
WallTime token_time(const State& state) { return std::max(wall_now(), state.time()); }

// What every caller has to be before anything else is asked.
Status check_standing(const Caller& caller) {
  if (caller.kind == Kind::Joining) return not_joined();
  if (caller.kind == Kind::Local || caller.peering != nullptr) return {};
  const auto claimed = caller.kind == Kind::Server ? model::JoinKind::Server : model::JoinKind::Agent;
  if (caller.member == nullptr || caller.member->kind != claimed) {
    return error(Code::Denied, "node {} is not a member of this cluster; if it joined after a restored "
                               "backup was written, stop its agent, run 'meshctl leave --force' and join "
                               "again", caller.node_id);
  }
  if (caller.member->revoked_at) {
    return model::node_removed("node " + caller.member->name);
  }
  return {};
}

// A registration of the caller's own node.
Status check_own_registration(const model::Member& member, const model::RegisterCommand& body) {
  if (!model::same_name(body.node.name, member.name)) {
    return error(Code::Denied, "node {} joined as {} and cannot register as {}; leave and join again to rename it",
                 member.node_id.text(), member.name, body.node.name);
  }
  for (const model::ServiceInstance& service : body.services) {
    for (const std::string& name : {service.name, service.proxy->service})
      if (!name.empty() && !model::service_allowed(member.services, name)) return error(Code::Denied, "the join token of node {} does not allow service {}", member.name, name);
  }
  return {};
}

// By id: a name may belong to somebody else by the time the command is applied.
bool is_own(const model::Member& member, std::string_view node) { return node == member.node_id.text(); }

// What an agent does for its own node; none: it is no such command.
std::optional<Status> check_own_command(const model::Member& member, const model::Command& command) {
  if (command.registration() && is_own(member, command.registration()->node.id)) return check_own_registration(member, *command.registration());
  if (command.mesh_gateway_put() && is_own(member, command.mesh_gateway_put()->gateway.node_id)) {
    if (command.mesh_gateway_put()->remove || model::service_allowed(member.services, model::kMeshGatewayService)) return Status();
    return Status(error(Code::Denied, "the join token of node {} does not allow service {}", member.name, model::kMeshGatewayService));
  }
  const bool own = (command.deregistration() && is_own(member, command.deregistration()->node)) ||
                   (command.check_update() && is_own(member, command.check_update()->node)) ||
                   (command.member_revoke() && is_own(member, command.member_revoke()->node_id));
  return own ? std::optional(Status()) : std::nullopt;
}

// Of a check that the agent may have run for a host that has none.
bool is_external_result(const model::Member& member, const State& state, const model::CheckUpdateCommand& body) {
  const model::Node* own = state.catalog().node(member.node_id);
  const model::Check* check = state.catalog().check(body.node, body.check_id);
  if (own == nullptr || !runs_external_checks(*own) || check == nullptr || state.member(body.node) != nullptr) return false;
  return !model::check_type(check->definition).empty() && model::service_allowed(member.services, check->service_id.empty() ? model::kAnyService : check->service_name);
}

Status check_own_server(const Caller& caller, const model::ServerUpdateCommand& body) {
  if (caller.kind == Kind::Server && is_own(*caller.member, body.node_id)) return {};
  return error(Code::Denied, "a server's address can be updated only by that server");
}

// What only a server makes, after checks of its own: no caller may send it.
bool is_internal(const model::Command& command) {
  const model::CommandKind kind = command.kind;
  if (kind == model::CommandKind::SessionEnd) return !command.session_end()->delays.empty();
  if (kind == model::CommandKind::AgentLevel || kind == model::CommandKind::Reap || kind == model::CommandKind::QuotaAdd) return true;
  if (command.peering_put() || command.peering_establish() || command.peering_update() || command.peering_delete() || command.peer_import()) return true;
  return kind == model::CommandKind::Init || kind == model::CommandKind::Admit ||
         kind == model::CommandKind::LeafIssued || kind == model::CommandKind::JoinTokenPut ||
         kind == model::CommandKind::NodeHealth || kind == model::CommandKind::GossipKeys || kind == model::CommandKind::Recover ||
         kind == model::CommandKind::LevelRaise || kind == model::CommandKind::RootReplace || kind == model::CommandKind::RootRevoke;
}

// A host that has left asks again: the answer was lost on its way.
bool repeats_leave(const Caller& caller, const model::Command& command) {
  return command.kind == model::CommandKind::MemberRevoke && caller.member != nullptr && caller.member->revoked_at &&
         is_own(*caller.member, command.member_revoke()->node_id);
}

}  // namespace

Error not_joined() { return error(Code::Denied, "this host has not joined the cluster; run 'meshctl join' first"); }

std::optional<model::TokenCheckResponse> find_token(const State& state, std::string_view secret) {
  const Bytes hash = net::sha256(secret);
  const model::AclObject* token = state.catalog().token_with(hash);
  if (token != nullptr && !token->has_expired(token_time(state))) return {{.accessor_id = token->id, .index = token->modify_index}};
  std::optional<model::TokenCheckResponse> found;
  state.management_tokens().each({}, [&](const Bytes&, const model::ManagementToken& old) {
    if (net::equal_constant_time(old.secret_hash, hash)) found = {.accessor_id = old.id, .management = true};
  });
  return found;
}

Result<model::Rights> rights_of(const State& state, std::string_view secret) {
  if (secret.empty()) return model::Rights();
  const bool anonymous = secret == model::kAnonymousSecret;
  const auto found = anonymous ? std::nullopt : find_token(state, secret);
  if (found && found->management) return model::Rights();
  if (!found && !anonymous && model::rejects_unknown_tokens(state.catalog())) return model::acl_not_found();
  return model::Rights(state.catalog(), found ? std::string_view(found->accessor_id) : model::kAnonymousAccessor, token_time(state));
}

Result<Caller> sibling_caller(const State& state, std::string_view peering_id, std::string_view token) {
  const model::Catalog& catalog = state.catalog();
  Caller caller{.kind = Kind::Sibling, .node_id = {}, .for_token = true};
  for (const model::Peering* peering : catalog.peerings())
    if (peering->id == peering_id) caller.peering = peering;
  if (caller.peering == nullptr) return error(Code::Denied, "the peering has ended");
  MESH_TRY_STATUS(model::check_sibling(caller.peering, caller.peering->name));
  MESH_TRY(encoded, base64_decode(token));
  MESH_TRY(delegation, decode<model::Delegation>(encoded, model::kSiblingDecodeLimits));
  if (delegation.rules.size() > model::kDelegatedRulesMax)
    return error(Code::Invalid, "the token has {} rules, but a forwarded request can carry {}; use a smaller token",
                 delegation.rules.size(), model::kDelegatedRulesMax);
  model::AclObjectPtr role;
  if (const std::string& name = caller.peering->settings.role; delegation.authenticated && !name.empty()) {
    role = catalog.acl_named(model::AclKind::Role, name);
    if (role == nullptr) return error(Code::Denied, "Permission denied: the peering's role '{}' does not exist", name);
  }
  if (delegation.authenticated && !delegation.unrestricted) caller.rights = model::Rights::of_rules(std::move(delegation.rules));
  caller.rights = model::Rights::of_sibling(catalog, role, std::move(caller.rights));
  return caller;
}

Result<Caller> caller_of(const State& state, const net::RpcPeer& peer, std::string_view token) {
  if (peer.kind == Kind::Sibling) return sibling_caller(state, peer.id, token);
  Caller caller{.kind = peer.kind, .node_id = peer.id, .for_token = !token.empty()};
  if (peer.kind == Kind::Agent || peer.kind == Kind::Server) caller.member = state.member(peer.id);
  if (caller.member != nullptr) MESH_TRY_STATUS(check_key(*caller.member, peer));
  MESH_TRY(rights, rights_of(state, secret_for(peer, token)));
  caller.rights = std::move(rights);
  return caller;
}

std::string_view secret_for(const net::RpcPeer& peer, std::string_view token) {
  return peer.kind == Kind::Joining || (peer.kind == Kind::Agent && token.empty()) ? model::kAnonymousSecret : token;
}

Status authorize(Caller caller, Wish wish) {
  using model::AclResource;
  if (wish == Wish::Join) return {};
  MESH_TRY_STATUS(check_standing(caller));
  switch (wish) {
    case Wish::Join:
    case Wish::Sign:
    case Wish::HaveGossipKeys:
    case Wish::ReportTraffic:
    case Wish::ShareRates:
    case Wish::ReadCatalog:
    case Wish::CheckToken:
      return {};
    case Wish::ManageTokens:
    case Wish::ManageRoots:
    case Wish::SaveState:
      return caller.rights.require(by_rule(to_write(AclResource::Acl)));
    case Wish::ReadKeyring:
      return caller.rights.require(by_rule(to_read(AclResource::Keyring)));
    case Wish::ManageKeyring:
      return caller.rights.require(by_rule(to_write(AclResource::Keyring)));
    case Wish::LeadCluster:
      return caller.rights.require(by_rule(to_write(AclResource::Operator)));
    case Wish::ServeSibling:
      return caller.peering != nullptr ? Status() : error(Code::Denied, "only siblings may call this method");
    case Wish::Forward:
      break;
  }
  return caller.kind == Kind::Server ? Status() : error(Code::Denied, "only servers may forward requests");
}

Result<Caller> authorized(const State& state, const net::RpcPeer& peer, std::string_view token, Wish wish) {
  MESH_TRY(caller, caller_of(state, peer, token));
  MESH_TRY_STATUS(authorize(caller, wish));
  return caller;
}

Status authorize(Caller caller, const State& state, const model::Command& command) {
  if (repeats_leave(caller, command)) return {};
  MESH_TRY_STATUS(check_standing(caller));
  if (caller.peering != nullptr) MESH_TRY_STATUS(model::check_forwardable(command));
  if (is_internal(command)) {
    return error(Code::Denied, "commands of kind '{}' are internal to the servers", enum_text(command.kind));
  }
  if (command.kind == model::CommandKind::ServerUpdate) return check_own_server(caller, *command.server_update());
  const auto own = caller.kind == Kind::Agent && !caller.for_token ? check_own_command(*caller.member, command) : std::nullopt;
  if (own && own->ok()) return {};
  if (caller.kind == Kind::Agent && !caller.for_token && command.check_update() && is_external_result(*caller.member, state, *command.check_update())) return {};
  const Status permitted = model::permit(caller.rights, state.catalog(), command);
  if (!permitted.ok()) return own ? *own : permitted;
  const auto nodes_at = [&state](const std::string& address) { return state.lookups().nodes_at(address); };
  MESH_TRY_STATUS(model::check_address_claims(caller.rights, state.catalog(), command, nodes_at));
  if (const model::ProblemSilence* silence = command.silence_delete() ? state.silences().find(command.silence_delete()->id) : nullptr)
    return model::permit_silence(caller.rights, *silence);
  for (std::size_t i = 0; command.session_end() && i < command.session_end()->ids.size(); ++i) {
    const model::Session* session = state.sessions().find(command.session_end()->ids[i]);
    if (session != nullptr) MESH_TRY_STATUS(caller.rights.require(need_of(state, *session, model::AclAccess::Write)));
  }
  return {};
}

model::Need need_of(const State& state, const model::Session& session, model::AclAccess access) {
  const model::Node* node = state.catalog().node(session.node_id);
  return {model::AclResource::Session, access, node == nullptr ? std::string_view() : node->name};
}

}  // namespace mesh::server
