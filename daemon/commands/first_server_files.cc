#include "daemon/commands/first_server_files.h"

#include "net/tls/certificate.h"
#include "server/bootstrap/identity.h"

namespace mesh::daemon {
namespace {

agent::NodeRecord record_of(const server::CreatedCluster& made, const std::string& rpc) {
  agent::NodeRecord record;
  record.version = agent::kNodeRecordVersion;
  record.node_id = made.node_id;
  record.name = made.node_name;
  record.cluster_id = made.cluster_id;
  record.datacenter = made.datacenter;
  record.domain = made.domain;
  record.kind = model::JoinKind::Server;
  if (const auto root = net::read_certificates(made.root.certificate); root.ok())
    record.ca_key_hash = to_hex(root->front().key_hash);
  record.servers = {rpc};
  record.services = {"*"};
  return record;
}

}  // namespace

// An interrupted attempt lacks server.json, which is written last.
Status check_not_joined(const agent::NodeFiles& files) {
  MESH_TRY(state, files.state());
  if (state == agent::JoinState::None) return {};
  MESH_TRY(record, files.read_record());
  if (record.kind == model::JoinKind::Server && !server::read_identity(files.data_dir()).ok()) return {};
  return error(Code::Conflict, "this host is already a member of cluster {} ({}); run 'meshctl leave' first",
               record.cluster_id, files.record_path());
}

Status write_first_server_files(const agent::NodeFiles& files, const server::CreatedCluster& made,
                                const std::string& rpc) {
  const agent::NodeRecord record = record_of(made, rpc);
  MESH_TRY_STATUS(files.begin(record, made.node_key));
  MESH_TRY_STATUS(files.write_gossip_keys(made.gossip_key));
  return files.finish(record, made.node_certificate, {made.root});
}

}  // namespace mesh::daemon
