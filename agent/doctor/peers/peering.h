// Findings about peered clusters. Pure; any thread.
#pragma once

#include "agent/doctor/finding.h"
#include "model/catalog/catalog.h"

namespace mesh::agent::doctor {

// Each peering's state, unusable exports and anonymous write access. `now` is on the servers' clock.
[[nodiscard]] Findings peering_findings(const model::Catalog& catalog, WallTime now);

// For the members of a peered cluster that run an older release.
[[nodiscard]] Findings outdated_host_findings(const std::vector<std::string>& hosts);

}  // namespace mesh::agent::doctor
