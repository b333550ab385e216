// Problems of the servers themselves, as the leader sees them. Pure; any thread.
#pragma once

#include <span>

#include "model/problems/problem.h"
#include "model/rpc/protocol.h"

namespace mesh::server {

inline constexpr Duration kServerDownAfter = seconds(15);  // longer than a restart takes

[[nodiscard]] bool is_server_down(const model::ServerStatus& server);

// Adds a problem for each server that is down, or extends the existing problem of its host. Keeps `problems`
// sorted by severity.
void add_cluster_problems(std::vector<model::Problem>& problems, std::span<const model::ServerStatus> servers,
                          WallTime now);

}  // namespace mesh::server
