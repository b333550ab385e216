// `meshd reset` and `meshd claim`.
#include <unistd.h>

#include <cstdio>

#include "agent/identity/token_file.h"
#include "base/os/file.h"
#include "base/text/json.h"
#include "cli/fence.h"
#include "daemon/clone_guard.h"
#include "daemon/commands/membership.h"
#include "daemon/host_config.h"
#include "model/config/host_markers.h"
#include "model/config/saved_tokens.h"

namespace mesh::daemon {
namespace {

void print_identity(const agent::NodeRecord& record, bool changed) {
  const JsonValue result(JsonMembers{{"Node", JsonValue(record.name)},
                                     {"Kind", JsonValue(std::string(enum_text(record.kind)))},
                                     {"Changed", JsonValue(changed)}});
  std::printf("%s\n", json_text(result).c_str());
}

// Joining runs as root. The daemon's user usually cannot read Consul's file.
void import_tokens(const model::Config& config) {
  const auto imported = agent::import_consul_tokens(config);
  if (!imported.ok()) {
    fmt::print(stderr, "meshd: any tokens that Consul saved are not imported ({}); {}\n",
               imported.error().message, agent::token_import_remedy(config));
  } else if (*imported) {
    fmt::print(stderr, "meshd: imported the tokens that Consul saved in {}\n",
               config.token_persistence.import_from);
  }
}

}  // namespace

// Unlike `leave`, this also works on corrupt files and on a host that has not joined.
Status run_reset(const model::Config& config, OpenServerFolder open_folder) {
  const agent::NodeFiles files(config.data_dir);
  MESH_TRY(state, files.state());
  const auto record = files.read_record();
  if (access(config.data_dir.c_str(), F_OK) == 0) MESH_TRY_STATUS(remove_identity(config, open_folder));
  print_identity(record.ok() ? *record : agent::NodeRecord(), state != agent::JoinState::None);
  return {};
}

Status run_claim(model::Config config) {
  MESH_TRY_STATUS(complete(config));
  const agent::NodeFiles files(config.data_dir);
  MESH_TRY(node, files.read());
  MESH_TRY(rival, find_rival(config, node));
  if (rival) {
    return error(Code::Conflict,
                 "node {} is running at {}; stop it there first, or run 'meshctl identity reset' here",
                 node.record.name, rival->address.ip.to_string());
  }
  agent::HostBinding binding = agent::bind_to(agent::this_machine(config.advertise), node.record.node_id);
  binding.claimed = true;
  MESH_TRY_STATUS(agent::write_binding(files, binding));
  MESH_TRY_STATUS(remove_tree(cli::fence_path(config.data_dir)));
  MESH_TRY_STATUS(remove_tree(cli::unclaimed_path(config.data_dir)));
  print_identity(node.record, true);
  return {};
}

Status bind_identity(const model::Config& config, const std::string& node_id) {
  MESH_TRY_STATUS(write_file_atomic(model::consul_rules_path(config.data_dir), ""));
  MESH_TRY_STATUS(write_file_atomic(model::all_formats_path(config.data_dir), ""));
  MESH_TRY_STATUS(write_file_atomic(model::remote_diagnostics_path(config.data_dir), ""));
  MESH_TRY_STATUS(write_file_atomic(model::ipv6_loopback_path(config.data_dir), ""));
  MESH_TRY_STATUS(write_file_atomic(model::token_import_path(config.data_dir), ""));
  MESH_TRY_STATUS(
      remove_tree(model::saved_tokens_path(config.data_dir)));  // a release's `leave` keeps this file
  import_tokens(config);
  return agent::write_binding(agent::NodeFiles(config.data_dir),
                              agent::bind_to(agent::this_machine(config.advertise), node_id));
}

}  // namespace mesh::daemon
