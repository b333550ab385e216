// The node identity files of a cluster's first server, for `meshd init` and `meshd restore`. Blocking.
#pragma once

#include <string>

#include "agent/identity/node_files.h"
#include "base/result.h"
#include "server/bootstrap/create_cluster.h"

namespace mesh::daemon {

// Errors: Conflict if the host belongs to a cluster. The remains of an interrupted attempt do not count.
[[nodiscard]] Status check_not_joined(const agent::NodeFiles& files);

[[nodiscard]] Status write_first_server_files(const agent::NodeFiles& files,
                                              const server::CreatedCluster& made, const std::string& rpc);

}  // namespace mesh::daemon
