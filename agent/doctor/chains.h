// Finds broken configuration entries, and chains that a gateway does not follow. Pure; any thread.
#pragma once

#include "agent/doctor/finding.h"
#include "agent/state/local_state.h"
#include "model/catalog/catalog.h"

namespace mesh::agent::doctor {

[[nodiscard]] Findings chain_findings(const model::Catalog& catalog, const LocalState& local);

}  // namespace mesh::agent::doctor
