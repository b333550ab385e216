// Join tokens, members, and the certificates that are signed for them.
#include "server/fsm/apply.h"
#include "server/state/agent_levels.h"
#include "server/state/levels.h"
#include "server/state/members.h"

namespace mesh::server {

namespace {

constexpr std::size_t kLeavesPrunedMax = 16;  // by one command
constexpr std::size_t kRemovalsPrunedMax = 16;
constexpr std::size_t kTokensPrunedMax = 16;
constexpr Duration kTokenShown = hours(24) * 30;  // after its end
// Behind a removal every certificate of the node has run out: a leaf's life, and a day for the leader's clock.
constexpr Duration kRemovalKept = kLeafLife + hours(24);

// Release 0.1 discards a catalog cache that has these fields. Neither affects traffic or access.
void clear_extended_fields(Transaction& tx) {
  if (!tx.state().lookups().has_extended_rows()) return;
  const model::Catalog before = tx.catalog();
  for (const model::Node* node : before.nodes()) {
    if (!node->coordinate.empty()) {
      model::Node plain = *node;
      plain.coordinate.clear();
      tx.upsert(model::kTableNodes, node->id.text(), std::move(plain), node);
    }
    for (const model::ServiceInstance* row : before.instances_on(node->id)) {
      if (row->proxy->json.empty()) continue;
      model::ServiceInstance plain = *row;
      plain.proxy.edit().json.clear();
      tx.upsert(model::kTableInstances, model::key_on_node(node->id, row->id), std::move(plain), row);
    }
  }
}

void erase_expired(Transaction& tx, model::TableId table, WallTime time, std::size_t count_max) {
  for (Bytes& key : tx.state().expiries().keys_until(table, time, count_max)) tx.erase(table, std::move(key));
}

void prune_leaves(Transaction& tx) {
  for (std::size_t i = 0; i < kLeavesPrunedMax; ++i) {
    const Bytes* key = tx.state().oldest_leaf_key();
    if (key == nullptr || *key >= model::leaf_key(tx.time(), {})) return;
    tx.erase(model::kTableLeaves, Bytes(*key));
  }
}

void put_leaf(Transaction& tx, model::Leaf leaf) {
  prune_leaves(tx);
  drop_ended_roots(tx);
  drop_expired_revocations(tx);
  Bytes key = model::leaf_key(leaf.not_after, leaf.serial);
  const model::Leaf* existing = tx.state().leaves().find(key);
  tx.upsert(model::kTableLeaves, std::move(key), std::move(leaf), existing);
}

// A certificate that was issued under a wrong clock can outlast the usual period.
WallTime removal_end(const Transaction& tx, const model::Member& member) {
  WallTime end = *member.revoked_at + kRemovalKept;
  if (!cluster_supports(tx.state(), model::kTimeResetLevel)) return end;
  const Bytes first_key = model::leaf_key(end, {});
  for (const model::Leaf* leaf : tx.state().lookups().leaves_of(member.node_id))
    if (model::leaf_key(leaf->not_after, leaf->serial) >= first_key) end = leaf->not_after + (kRemovalKept - kLeafLife);
  return end;
}

// Agents end what the node still has open, and let nothing in by its certificates.
void put_removal(Transaction& tx, const model::Member& member) {
  // The margin covers a wrong clock whose jump is too small to be doubted.
  const Duration margin = cluster_supports(tx.state(), model::kTimeResetLevel) ? Duration(hours(24)) : Duration{};
  if (!is_time_doubtful(tx)) erase_expired(tx, model::kTableRemovals, tx.time() - margin, kRemovalsPrunedMax);
  const WallTime until = removal_end(tx, member);
  if (until <= tx.time() || tx.catalog().removal(member.node_id.text()) != nullptr) return;
  model::Removal row;
  row.node_id = member.node_id;
  row.name = member.name;
  row.removed_at = *member.revoked_at;
  row.until = until;
  tx.insert(model::kTableRemovals, member.node_id.text(), std::move(row));
}

void put_member(Transaction& tx, model::Member member) {
  const model::Member* existing = tx.state().member(member.node_id);
  Bytes key = member.node_id.text();
  tx.upsert(model::kTableMembers, std::move(key), std::move(member), existing);
}

void put_token(Transaction& tx, model::JoinToken token) {
  const model::JoinToken* existing = tx.state().join_token(token.id);
  Bytes key = token.id;
  tx.upsert(model::kTableJoinTokens, std::move(key), std::move(token), existing);
}

model::Member admitted(Transaction& tx, const model::AdmitCommand& body) {
  const model::Member* existing = tx.state().member(body.member.node_id);
  if (existing != nullptr && is_admitted(tx.state(), body)) {
    model::Member again = *existing;
    again.name = body.member.name;
    return again;
  }
  const model::JoinToken& token = *tx.state().join_token(body.token_id);
  model::Member member;
  member.node_id = body.member.node_id;
  member.kind = token.kind;
  member.name = body.member.name;
  member.key_hash = body.member.key_hash;
  member.services = token.services;
  member.token_id = token.id;
  member.ephemeral = token.ephemeral;
  member.joined_at = existing != nullptr ? existing->joined_at : tx.time();
  return member;
}

void put_server(Transaction& tx, model::Server server, const model::Server* existing) {
  Bytes key = model::server_key(server.server_id);
  tx.upsert(model::kTableServers, std::move(key), std::move(server), existing);
}

// The next number, which no server ever had.
std::uint64_t take_server_id(Transaction& tx) {
  CHECK(change_cluster(tx, [](model::Cluster& cluster) { ++cluster.last_server_id; }).ok(), "a server joins no cluster");
  return tx.catalog().cluster()->last_server_id;
}

void admit_server(Transaction& tx, const model::AdmitCommand& body) {
  const model::Server* existing = tx.catalog().server_on(body.member.node_id);
  model::Server server;
  server.server_id = existing != nullptr ? existing->server_id : take_server_id(tx);
  server.node_id = body.member.node_id;
  server.name = body.member.name;
  server.address = body.server_address;
  put_server(tx, std::move(server), existing);
}

void revoke(Transaction& tx, model::Member member) {
  if (!member.revoked_at) member.revoked_at = tx.time();
  const model::NodeId node_id = member.node_id;
  put_removal(tx, member);
  put_member(tx, std::move(member));
  erase_node(tx, node_id);
  if (tx.catalog().forwarders().find(node_id.text()) != nullptr) tx.erase(model::kTableForwarders, node_id.text());
}

}  // namespace

Result<Applied> apply(Transaction& tx, const model::JoinTokenPutCommand& body) {
  if (cluster_supports(tx.state(), model::kJoinTokenPruningLevel)) erase_expired(tx, model::kTableJoinTokens, tx.time() - kTokenShown, kTokensPrunedMax);
  model::JoinToken token = body.token;
  const model::JoinToken* existing = tx.state().join_token(token.id);
  token.created_at = existing != nullptr ? existing->created_at : tx.time();
  put_token(tx, std::move(token));
  return Applied{true, body.token.id};
}

Result<Applied> apply(Transaction& tx, const model::JoinTokenDeleteCommand& body) {
  if (tx.state().join_token(body.id) == nullptr) return error(Code::NotFound, "no join token {}", body.id);
  tx.erase(model::kTableJoinTokens, body.id);
  return Applied{true, body.id};
}

Result<Applied> apply(Transaction& tx, const model::AdmitCommand& body) {
  MESH_TRY_STATUS(check_admit(tx.state(), body, tx.time()));
  if (const model::Member* old = replaced_by(tx.state(), body)) revoke(tx, *old);
  const bool repeated = is_admitted(tx.state(), body);
  model::Member member = admitted(tx, body);
  if (member.kind == model::JoinKind::Server) admit_server(tx, body);
  put_member(tx, std::move(member));
  set_agent_level(tx, body.member.node_id, body.command_level);
  if (!repeated) {
    model::JoinToken token = *tx.state().join_token(body.token_id);
    --token.uses_left;
    put_token(tx, std::move(token));
  }
  put_leaf(tx, body.leaf);
  return Applied{true, body.member.node_id.text()};
}

Result<Applied> apply(Transaction& tx, const model::LeafIssuedCommand& body) {
  MESH_TRY_STATUS(check_leaf(tx.state(), body));
  if (body.leaf.service.empty() && !body.node_name.empty()) {
    model::Member member = *tx.state().member(body.leaf.node_id);
    member.name = body.node_name;
    put_member(tx, std::move(member));
  }
  put_leaf(tx, body.leaf);
  return Applied{true, body.leaf.node_id.text()};
}

void revoke_member(Transaction& tx, const model::NodeId& node_id) {
  if (const model::Member* existing = tx.state().member(node_id)) revoke(tx, *existing);
  else erase_node(tx, node_id);
  if (const model::Server* server = tx.catalog().server_on(node_id)) tx.erase(model::kTableServers, model::server_key(server->server_id));
}

Result<Applied> apply(Transaction& tx, const model::MemberRevokeCommand& body) {
  if (tx.state().member(body.node_id) == nullptr) return error(Code::NotFound, "no member {}", body.node_id.text());
  MESH_TRY_STATUS(check_not_last_server(tx.state(), body.node_id));
  revoke_member(tx, body.node_id);
  return Applied{true, body.node_id.text()};
}

Result<Applied> apply(Transaction& tx, const model::ServerUpdateCommand& body) {
  const model::Server* existing = tx.catalog().server(body.server_id);
  if (existing == nullptr || existing->node_id != body.node_id)
    return error(Code::NotFound, "no server {} on node {}", body.server_id, body.node_id.text());
  model::Server server = *existing;
  server.address = body.address;
  put_server(tx, std::move(server), existing);
  return Applied{true, body.node_id.text()};
}

void set_agent_level(Transaction& tx, const model::NodeId& node_id, std::uint32_t level) {
  const model::Member* existing = tx.state().member(node_id);
  if (existing == nullptr || !cluster_supports(tx.state(), model::kAgentLevelsSince)) return;
  model::Member member = *existing;
  member.agent_level = level;
  put_member(tx, std::move(member));
  if (level < model::kExtendedCatalogLevel) clear_extended_fields(tx);
  if (level >= model::kNodeWildcardLevel) return;
  // Release 0.1 discards a catalog cache in which a row had an unknown field, and expired grants stay on
  // record.
  const model::Catalog before = tx.catalog();
  for (const model::Grant* grant : before.grants()) {
    if (!grant->all_nodes || is_in_force(*grant, tx.time())) continue;
    model::Grant plain = *grant;
    plain.all_nodes = false;
    tx.upsert(model::kTableGrants, grant->id, std::move(plain), grant);
  }
}

Result<Applied> apply(Transaction& tx, const model::AgentLevelCommand& body) {
  set_agent_level(tx, body.node_id, body.level);
  return Applied{true, body.node_id.text()};
}

}  // namespace mesh::server
