// The row that says what the cluster is, with its first root, token and member; the keys of its gossip pool; its command level and autopilot.
#include "base/mutant.h"
#include "server/fsm/apply.h"
#include "server/state/agent_levels.h"

namespace mesh::server {

namespace {

void put_cluster(Transaction& tx, const model::InitCommand& body) {
  model::Cluster cluster;
  cluster.id = body.cluster_id;
  cluster.datacenter = body.datacenter;
  cluster.domain = body.domain;
  cluster.generation = 1;
  cluster.default_action = body.default_allow ? model::IntentionAction::Allow : model::IntentionAction::Deny;
  cluster.created_at = tx.time();
  if (body.server) cluster.last_server_id = body.server->server_id;
  cluster.level = body.level;
  cluster.bootstrap_open = body.bootstrap_open;
  tx.insert(model::kTableCluster, {}, std::move(cluster));
}

// Writes no row if `change` alters nothing.
template <class Change>
void change_settings(Transaction& tx, Change change) {
  const model::ClusterSettings before = tx.catalog().settings();
  model::ClusterSettings after = before;
  change(after);
  if (after != before) tx.upsert(model::kTableSettings, {}, after, before.create_index == 0 ? nullptr : &before);
}

void put_replication(Transaction& tx, model::Replication mode) {
  change_settings(tx, [mode](model::ClusterSettings& settings) { settings.replication = mode; });
}

}  // namespace

Result<Applied> apply(Transaction& tx, const model::InitCommand& body) {
  if (tx.catalog().cluster() != nullptr) {
    return error(Code::Conflict, "this is cluster {} already", tx.catalog().cluster()->id);
  }
  put_cluster(tx, body);
  if (body.level >= model::kReplicationLevel) put_replication(tx, body.replication);
  if (body.root) tx.insert(model::kTableRoots, body.root->id, *body.root);
  if (body.sealed_key) tx.insert(model::kTableSealedKeys, body.sealed_key->root_id, *body.sealed_key);
  if (body.gossip_key) tx.insert(model::kTableSealedKeys, body.gossip_key->root_id, *body.gossip_key);
  if (body.management_token) {
    model::ManagementToken token = *body.management_token;
    token.created_at = tx.time();
    Bytes key = token.id;
    tx.insert(model::kTableManagementTokens, std::move(key), std::move(token));
    if (body.level >= model::kAclTokensLevel) move_management_tokens(tx);
  }
  if (body.member) {
    model::Member member = *body.member;
    member.joined_at = tx.time();
    Bytes key = member.node_id.text();
    tx.insert(model::kTableMembers, std::move(key), std::move(member));
  }
  if (body.leaf) {
    tx.insert(model::kTableLeaves, model::leaf_key(body.leaf->not_after, body.leaf->serial), *body.leaf);
  }
  if (body.server) tx.insert(model::kTableServers, model::server_key(body.server->server_id), *body.server);
  return Applied{true, body.cluster_id};
}

// The cluster's row changes, too, so that every agent hears of it and asks for the keys.
Result<Applied> apply(Transaction& tx, const model::GossipKeysCommand& body) {
  const model::SealedKey* row = tx.state().sealed_key(model::kGossipKeyId);
  if (row == nullptr || tx.catalog().cluster() == nullptr) return error(Code::Precondition, "this cluster has no gossip keys");
  const model::SealedKey existing = *row;
  if (existing.modify_index != body.made_from) return error(Code::Conflict, "the gossip keys were changed meanwhile: look, and try again");
  tx.upsert(model::kTableSealedKeys, Bytes(model::kGossipKeyId), body.sealed, &existing);
  MESH_TRY_STATUS(change_cluster(tx, [&tx](model::Cluster& cluster) { cluster.gossip_keys = tx.index(); }));
  return Applied{};
}

Result<Applied> apply(Transaction& tx, const model::LevelRaiseCommand& body) {
  if (tx.catalog().cluster() == nullptr) return error(Code::Precondition, "there is no cluster yet");
  const model::Cluster& before = *tx.catalog().cluster();
  if (body.last_server_id != before.last_server_id && !MESH_MUTANT(LateServerKnows))
    return error(Code::Conflict, "a server joined meanwhile, and has not told what it knows");
  if (body.level <= before.level) return Applied{};
  MESH_TRY_STATUS(change_cluster(tx, [&body](model::Cluster& cluster) { cluster.level = body.level; }));
  if (tx.state().kv_tombstones().size() == 0) drop_tombstones(tx);  // the earlier deletions were not stored
  move_management_tokens(tx);
  return Applied{};
}

Result<Applied> apply(Transaction& tx, const model::AutopilotPutCommand& body) {
  Applied outcome;
  MESH_TRY_STATUS(change_cluster(tx, [&](model::Cluster& cluster) {
    const model::Autopilot present = cluster.autopilot.value_or(model::Autopilot{});
    outcome.applied = !body.cas || body.index == present.modify_index;
    model::Autopilot wanted = body.autopilot;
    wanted.create_index = cluster.autopilot ? present.create_index : tx.index();
    wanted.modify_index = present.modify_index;
    if (!outcome.applied || wanted == present) return;
    wanted.modify_index = tx.index();
    cluster.autopilot = wanted;
  }));
  if (outcome.applied) change_settings(tx, [&body](model::ClusterSettings& settings) { settings.autopilot_extras = body.extras; });
  return outcome;
}

Result<Applied> apply(Transaction& tx, const model::CaConfigPutCommand& body) {
  // If an older host joined after a configuration was stored, rejecting the next one would not help it.
  if (tx.catalog().settings().ca_config.empty() && (body.leaf_ttl != Duration{} || !body.config.empty())) {
    const Status agents = check_agents_enforce(tx.state(), model::kCaConfigLevel, "LeafCertTTL");
    if (!agents.ok() && body.leaf_ttl != Duration{}) return agents.error();
    if (!agents.ok()) return Applied{false, {}};
  }
  change_settings(tx, [&body](model::ClusterSettings& settings) {
    settings.leaf_ttl = body.leaf_ttl;
    settings.ca_config = body.config;
  });
  return Applied{};
}

Result<Applied> apply(Transaction& tx, const model::ReplicationPutCommand& body) {
  if (body.mode) put_replication(tx, *body.mode);
  return Applied{};
}

}  // namespace mesh::server
