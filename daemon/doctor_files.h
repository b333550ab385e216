// Checks the files that the next start or reload would read. Blocking; any thread.
#pragma once

#include "agent/doctor/finding.h"
#include "agent/proxy/snapshot/snapshot.h"
#include "agent/state/local_state.h"
#include "daemon/commands/node.h"

namespace mesh::daemon {

struct FileCheck {
  ConfigReader read_config;
  model::Config running;
  model::Node node;
  bool server = false;
};

// Covers the configuration, the TLS files that it names, and the node's identity files.
[[nodiscard]] agent::doctor::Findings check_files(const FileCheck& check);
// Reports the upstream sockets that cannot be opened because of their paths.
[[nodiscard]] agent::doctor::Findings check_upstream_sockets(const model::Config* config,
                                                             const proxy::ProxySnapshot& snapshot);

}  // namespace mesh::daemon
