// Findings about wrong clocks. Pure; any thread.
#pragma once

#include <optional>

#include "agent/doctor/facts.h"
#include "agent/doctor/finding.h"
#include "model/rpc/protocol.h"

namespace mesh::agent::doctor {

// Servers whose clock is wrong, and a cluster time in the future. REQUIRES the leader's status.
[[nodiscard]] Findings cluster_time_findings(const model::StatusResponse& status);

// For a host that cannot connect because the servers' certificates are invalid by its clock.
[[nodiscard]] std::optional<model::Finding> clock_blocks_connection(const DoctorFacts& facts);

}  // namespace mesh::agent::doctor
