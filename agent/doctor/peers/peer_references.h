// Finds policy that names a missing peer, sameness group, imported service or exported service, and capture
// networks that include another peer's addresses. Pure; any thread.
#pragma once

#include "agent/doctor/finding.h"
#include "model/catalog/catalog.h"

namespace mesh::agent::doctor {

// Such policy is valid, because it may be written before the peering, but a misspelled failover target
// would otherwise go unnoticed until an outage. Reports nothing in a cluster without peers.
[[nodiscard]] Findings peer_reference_findings(const model::Catalog& catalog);

}  // namespace mesh::agent::doctor
