// `meshd init`.
#include <cstdio>

#include "agent/identity/node_files.h"
#include "base/text/json.h"
#include "daemon/commands/first_server_files.h"
#include "daemon/host_config.h"
#include "daemon/commands/membership.h"
#include "server/bootstrap/create_cluster.h"

namespace mesh::daemon {
namespace {

void print(const server::CreatedCluster& made, const model::Config& config, const std::string& default_action) {
  const JsonValue result(JsonMembers{{"ClusterID", JsonValue(made.cluster_id)},
                                     {"Datacenter", JsonValue(made.datacenter)},
                                     {"Node", JsonValue(made.node_name)},
                                     {"NodeID", JsonValue(made.node_id)},
                                     {"Address", JsonValue(config.advertise)},
                                     {"DefaultAction", JsonValue(default_action)},
                                     {"ManagementToken", JsonValue(made.management_token)}});
  std::printf("%s\n", json_text(result).c_str());
}

}  // namespace

Status run_init(model::Config config, const std::string& default_action) {
  MESH_TRY_STATUS(complete(config));
  const agent::NodeFiles files(config.data_dir);
  MESH_TRY_STATUS(check_not_joined(files));
  server::NewCluster cluster;
  cluster.data_dir = config.data_dir;
  cluster.datacenter = config.datacenter;
  cluster.domain = config.domain;
  cluster.node_name = config.node;
  cluster.rpc_address = rpc_address(config);
  cluster.default_allow = default_action == "allow";
  cluster.command_level_max = config.command_level_max;
  cluster.save = [&](const server::CreatedCluster& made) -> Status {
    return write_first_server_files(files, made, rpc_address(config));
  };
  MESH_TRY(made, server::create_cluster(cluster));
  (void)bind_identity(config, made.node_id);  // the first start tries again; the token must still be printed
  MESH_TRY_STATUS(give_to_daemon_user(config.data_dir));
  print(made, config, default_action);
  return {};
}

}  // namespace mesh::daemon
