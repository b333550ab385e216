// Findings about captured addresses that can lead to another instance than the one that was dialed. Pure; any
// thread.
#pragma once

#include "agent/doctor/finding.h"
#include "model/catalog/catalog.h"

namespace mesh::agent::doctor {

// For a host that captures: services with such an address, unless a definition or a config entry has
// `dialed_directly: false`.
[[nodiscard]] Findings balanced_capture_findings(const model::Catalog& catalog);

// For any host: services that are interchangeable in one definition, and pinned in another or by an entry.
[[nodiscard]] Findings mixed_dialing_findings(const model::Catalog& catalog);

// For any host: services whose definitions have dialed_directly, while agents that ignore it are members.
[[nodiscard]] Findings older_caller_findings(const model::Catalog& catalog);

}  // namespace mesh::agent::doctor
