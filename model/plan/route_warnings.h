// Mistakes in gateway routes that the servers accept. Pure; any thread.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "model/plan/config_entries.h"

namespace mesh::model {

// Routes that wait for a listener or name a missing jwt-provider, and hidden or bypassed rules with Login or
// APIKey on the gateways that the changes affect. Also an authorizer that an audit rule overrides. `after`
// includes the changes.
[[nodiscard]] std::vector<std::string> route_warnings(const Catalog& after,
                                                      std::span<const EntryChange> changes);

}  // namespace mesh::model
