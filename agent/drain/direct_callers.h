// Finds the clients that bypass the mesh to reach the instances of a drain. Any thread.
#pragma once

#include <cstdint>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "agent/capture/direct_connections.h"
#include "agent/drain/scope.h"
#include "model/service/drain_evidence.h"

namespace mesh::agent {

struct DirectCallers {
  std::vector<model::DrainCaller> callers{};
  std::vector<model::DrainBlindSpot> unchecked{};
};

// `sockets` has both ends of connections within this host. Those count only while they are open and belong
// to another user than `agent_uid`, because nothing else tells them from the agent's own. Pure.
[[nodiscard]] DirectCallers attribute_direct_callers(const DrainScope& scope,
                                                     std::span<const TcpConnection> sockets,
                                                     const OwnAddresses& own, std::uint32_t agent_uid);

[[nodiscard]] std::set<std::uint16_t> drained_ports(const DrainScope& scope);
// Reads the kernel's socket table, so it must not run on a loop. `closed` is from a ClosedConnectionLog.
[[nodiscard]] DirectCallers find_direct_callers(const DrainScope& scope,
                                                const Result<std::vector<TcpConnection>>& closed);
// The result if the table cannot be read.
[[nodiscard]] DirectCallers unknown_direct_callers(const DrainScope& scope, const std::string& reason);

}  // namespace mesh::agent
