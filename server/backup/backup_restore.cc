#include "server/backup/backup_restore.h"

#include <algorithm>
#include <utility>

#include "base/text/time_text.h"
#include "model/cluster/gossip_keys.h"
#include "model/names.h"
#include "net/crypto/crypto.h"
#include "net/crypto/random_uuid.h"
#include "server/backup/offline_state.h"
#include "server/bootstrap/first_server.h"
#include "server/bootstrap/identity.h"
#include "server/bootstrap/server_folder.h"
#include "server/ca/leaf_plan.h"
#include "server/fsm/apply.h"
#include "server/state/levels.h"
#include "storage/posix_disk.h"

namespace mesh::server {

namespace {

// Server IDs are never reused, and servers may have joined after the backup was written.
constexpr std::uint64_t kServerIdGap = 100;

Result<std::string> unseal_backup_key(const State& state, const CaKey& ca_key, std::string_view id) {
  const model::SealedKey* sealed = state.sealed_key(id);
  if (sealed == nullptr) return error(Code::Corrupt, "the snapshot does not contain the key '{}'", id);
  return ca_key.open(*sealed);
}

// The name of a lost server is free to use.
Status check_restored_name(const State& state, const std::string& name) {
  if (const std::string_view fault = model::name_fault(name); !fault.empty())
    return error(Code::Invalid, "the node name \"{}\" {}", name, fault);
  const model::Node* node = state.catalog().node_by_name(name);
  const model::NodeId* holder = node != nullptr ? &node->id : state.member_named(name);
  if (holder == nullptr || state.catalog().server_on(*holder) != nullptr) return {};
  return error(Code::Conflict,
               "the node name {} belongs to another host in the backup; choose a different "
               "name with --node",
               name);
}

Status check_restore_time(const State& state, WallTime now) {
  const model::CaRoot& root = *active_root(state.catalog().roots());
  if (now < root.not_after) return {};
  return error(Code::Precondition,
               "the CA in the backup expired at {}; use a newer backup or --as-new-cluster",
               format_time(root.not_after));
}

Status replace_all_servers(Transaction& tx, FirstServer first, const model::Server& server) {
  MESH_TRY_STATUS(change_cluster(tx, [&](model::Cluster& row) { row.last_server_id = server.server_id; }));
  tx.insert(model::kTableServers, model::server_key(server.server_id), server);
  MESH_TRY_STATUS(apply(tx, model::RecoverCommand{.server_id = server.server_id, .node_id = server.node_id}));
  first.member.joined_at = tx.time();
  tx.insert(model::kTableMembers, server.node_id.text(), first.member);
  tx.insert(model::kTableLeaves, model::leaf_key(first.leaf.not_after, first.leaf.serial), first.leaf);
  end_broken_sessions(tx);
  return {};
}

Result<State> restored_state(const ClusterImage& image, const RestoreTarget& target, CreatedCluster& made,
                             WallTime now) {
  const model::Catalog& catalog = image.state.catalog();
  MESH_TRY(first, issue_first_server(made, catalog.roots(), image.root_key_pem, now));
  model::Server server;
  server.server_id = catalog.cluster()->last_server_id + (catalog.servers().empty() ? 1 : kServerIdGap);
  server.node_id = first.member.node_id;
  server.name = target.node_name;
  server.address = target.rpc_address;

  const raft::Index index = recovery_index(raft::Index(catalog.index()), now);
  Transaction tx(image.state, {index.value(), std::max(now, image.state.time()), {}});
  MESH_TRY_STATUS(replace_all_servers(tx, std::move(first), server));
  // The caller may have supplied newer gossip keys than the snapshot has.
  const std::string gossip_id(model::kGossipKeyId);
  tx.upsert(model::kTableSealedKeys, gossip_id, image.ca_key.seal(gossip_id, image.gossip_keys),
            image.state.sealed_key(gossip_id));
  record_history(tx, image.state, "backup restore");
  return std::move(tx).finish().state;
}

Status write_restored_stores(const std::string& data_dir, const State& state,
                             const ServerIdentity& identity) {
  MESH_TRY(cluster_id, Uuid::parse(identity.cluster_id));
  storage::PosixDisk disk;
  storage::SegmentLog log(disk, {.folder = log_folder(data_dir), .cluster_id = cluster_id});
  storage::RocksTables tables({.folder = tables_folder(data_dir), .cluster_id = cluster_id});
  MESH_TRY_STATUS(log.open());
  MESH_TRY_STATUS(tables.open());
  return write_sole_voter(log, tables, state,
                          {.id = raft::ServerId(identity.server_id),
                           .position = {raft::Index(state.catalog().index()), raft::Term(1)},
                           .log_damaged = false});
}

}  // namespace

Result<ClusterImage> open_backup(const Backup& backup) {
  MESH_TRY(ca_key, CaKey::parse(backup.manifest.ca_key));
  StateMachine machine;
  MESH_TRY_STATUS(load_snapshot(machine, backup.snapshot));
  const State& state = machine.state();
  const model::CaRoot* root = active_root(state.catalog().roots());
  if (state.catalog().cluster() == nullptr || root == nullptr)
    return error(Code::Corrupt, "the snapshot does not contain a cluster with a CA");
  MESH_TRY_STATUS(check_release(state));
  MESH_TRY(root_key, unseal_backup_key(state, ca_key, root->id));
  MESH_TRY(gossip_keys, unseal_backup_key(state, ca_key, model::kGossipKeyId));
  MESH_TRY_STATUS(model::check_gossip_keys(gossip_keys));
  return ClusterImage{state, std::move(ca_key), std::move(root_key), std::move(gossip_keys), {}};
}

Result<CreatedCluster> restore_server(const ClusterImage& image, const RestoreTarget& target, WallTime now) {
  MESH_TRY_STATUS(check_restored_name(image.state, target.node_name));
  MESH_TRY_STATUS(check_restore_time(image.state, now));
  const model::Cluster& cluster = *image.state.catalog().cluster();
  CreatedCluster made;
  made.cluster_id = cluster.id;
  made.datacenter = cluster.datacenter;
  made.domain = cluster.domain;
  made.node_id = net::random_uuid();
  made.node_name = target.node_name;
  made.root = *active_root(image.state.catalog().roots());
  made.gossip_key = image.gossip_keys;
  made.management_token = image.management_token;
  MESH_TRY(state, restored_state(image, target, made, now));

  const ServerIdentity identity{.version = kIdentityVersion,
                                .cluster_id = made.cluster_id,
                                .server_id = state.catalog().cluster()->last_server_id,
                                .datacenter = made.datacenter,
                                .node_id = made.node_id};
  MESH_TRY(lock, begin_server(target.data_dir));
  MESH_TRY_STATUS(write_ca_key(target.data_dir, image.ca_key));
  MESH_TRY_STATUS(write_restored_stores(target.data_dir, state, identity).context("while writing the state"));
  MESH_TRY_STATUS(target.save(made));
  MESH_TRY_STATUS(finish_server(target.data_dir, identity));
  return made;
}

}  // namespace mesh::server
