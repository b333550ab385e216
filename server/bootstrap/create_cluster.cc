#include "server/bootstrap/create_cluster.h"

#include <algorithm>
#include <utility>

#include "base/clock.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "base/uuid.h"
#include "model/cluster/gossip_keys.h"
#include "model/names.h"
#include "model/identity/spiffe.h"
#include "net/crypto/crypto.h"
#include "net/crypto/random_uuid.h"
#include "server/ca/ca_key.h"
#include "server/bootstrap/first_server.h"
#include "server/bootstrap/identity.h"
#include "server/consensus/raft_host.h"
#include "server/ca/root.h"
#include "server/bootstrap/server_folder.h"
#include "server/rpc/validate.h"
#include "storage/posix_disk.h"
#include "storage/segment_log.h"

namespace mesh::server {

namespace {

constexpr ByteCount kInitBytesMax{256 * 1024};
constexpr raft::ServerId kFirstServer{1};

// Everything that the state begins with; secrets go into `made`.
Result<model::InitCommand> make_init(const NewCluster& cluster, CreatedCluster& made, const CaKey& ca_key) {
  const WallTime now = wall_now();
  MESH_TRY(root, make_root(made.cluster_id, model::trust_domain(made.cluster_id, made.domain), now));
  MESH_TRY(node, issue_first_server(made, {&root.row}, root.key_pem, now));
  made.root = root.row;
  model::InitCommand init;
  init.cluster_id = made.cluster_id;
  init.datacenter = made.datacenter;
  init.domain = made.domain;
  init.default_allow = cluster.default_allow;
  // None is level 1, which the release before levels would write, too.
  if (const std::uint32_t level = std::min(model::kCommandLevel, cluster.command_level_max); level > 1) init.level = level;
  if (init.level >= model::kReplicationLevel) init.replication = model::Replication::Auto;
  init.sealed_key = ca_key.seal(root.row.id, root.key_pem);
  net::wipe(root.key_pem);
  made.gossip_key = net::random_bytes(model::kGossipKeyBytes);
  init.gossip_key = ca_key.seal(std::string(model::kGossipKeyId), made.gossip_key);
  init.root = std::move(root.row);
  init.bootstrap_open = cluster.bootstrap_open;
  if (!cluster.bootstrap_open) {
    made.management_token = net::random_uuid();
    init.management_token = {.id = net::random_uuid(), .secret_hash = net::sha256(made.management_token), .description = "Initial management token"};
  }
  init.member = std::move(node.member);
  init.leaf = std::move(node.leaf);
  model::Server& server = init.server.emplace();
  server.server_id = kFirstServer.value();
  server.node_id = model::NodeId(made.node_id);
  server.name = made.node_name;
  server.address = cluster.rpc_address;
  return init;
}

Status write_server(const NewCluster& cluster, const CreatedCluster& made) {
  MESH_TRY(cluster_id, Uuid::parse(made.cluster_id));
  storage::PosixDisk disk;
  storage::SegmentLog log(disk, {.folder = log_folder(cluster.data_dir), .cluster_id = cluster_id});
  MESH_TRY_STATUS(bootstrap(log, kFirstServer));
  ServerIdentity identity;
  identity.version = kIdentityVersion;
  identity.cluster_id = made.cluster_id;
  identity.server_id = kFirstServer.value();
  identity.datacenter = made.datacenter;
  identity.node_id = made.node_id;
  return finish_server(cluster.data_dir, identity);
}

Result<CreatedCluster> names_of(const NewCluster& cluster) {
  CreatedCluster made;
  made.cluster_id = cluster.cluster_id.empty() ? net::random_uuid() : cluster.cluster_id;
  made.datacenter = cluster.datacenter;
  made.domain = cluster.domain;
  made.node_id = net::random_uuid();
  made.node_name = cluster.node_name;
  MESH_TRY(id, Uuid::parse(made.cluster_id));
  made.cluster_id = id.to_string();
  const std::string_view fault = model::name_fault(made.node_name);
  if (!fault.empty()) return error(Code::Invalid, "the node name \"{}\" {}", made.node_name, fault);
  model::InitCommand init;
  init.cluster_id = made.cluster_id;
  init.datacenter = made.datacenter;
  init.domain = made.domain;
  MESH_TRY_STATUS(validate(model::make_command(init)));
  return made;
}

}  // namespace

Result<CreatedCluster> create_cluster(const NewCluster& cluster) {
  MESH_TRY(made, names_of(cluster));
  MESH_TRY(lock, begin_server(cluster.data_dir));
  const CaKey ca_key = CaKey::make();
  MESH_TRY(init, make_init(cluster, made, ca_key).context("while generating the cluster's keys"));
  MESH_TRY_STATUS(write_ca_key(cluster.data_dir, ca_key));
  MESH_TRY_STATUS(write_file_atomic(init_file(cluster.data_dir), model::encode_command(model::make_command(std::move(init)))));
  if (cluster.save) MESH_TRY_STATUS(cluster.save(made));
  MESH_TRY_STATUS(write_server(cluster, made).context("while creating the cluster"));
  return made;
}

Result<std::optional<model::Command>> read_init_command(const std::string& data_dir) {
  const Result<Bytes> content = read_file(init_file(data_dir), kInitBytesMax);
  if (!content.ok() && content.error().code == Code::NotFound) return std::optional<model::Command>();
  if (!content.ok()) return content.error();
  MESH_TRY(command, model::decode_command(*content).context("while reading {}", init_file(data_dir)));
  if (command.kind == model::CommandKind::Init) return std::optional(std::move(command));
  return error(Code::Corrupt, "{} does not contain a cluster initialization command", init_file(data_dir));
}

void forget_init_command(const std::string& data_dir) {
  const Status removed = remove_tree(init_file(data_dir));
  if (!removed.ok()) LOG_WARN("failed to remove a file", {"why", removed.error()});
}

}  // namespace mesh::server
