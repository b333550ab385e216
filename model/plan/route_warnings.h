// Mistakes in gateway routes and authorizers that the servers accept. Pure; any thread.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "model/plan/config_entries.h"

namespace mesh::model {

// Routes that wait for a listener or name a missing jwt-provider, and hidden or bypassed rules with Login or
// APIKey on the gateways that the changes affect. `after` includes the changes.
[[nodiscard]] std::vector<std::string> route_warnings(const Catalog& after,
                                                      std::span<const EntryChange> changes);

[[nodiscard]] bool has_authorizer(const EntryChange& change);
// The external authorizers of the changed entries that an audit rule overrides.
[[nodiscard]] std::vector<std::string> audited_authorizer_warnings(std::span<const EntryChange> changes,
                                                                   std::span<const Intention> intentions);

}  // namespace mesh::model
