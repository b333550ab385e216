// What entries and intentions would do to the mesh as it is now, before they are written: for 'apply --diff' and 'intentions test'.
// Errors: those of the agent.
#pragma once

#include <string>
#include <vector>

#include "cli/client.h"
#include "model/catalog/catalog.h"
#include "model/plan/effects.h"

namespace mesh::cli {

// Of these flows, if `all` were the mesh's intentions.
[[nodiscard]] Result<std::vector<model::ChangedFlow>> changed_by(Client& client, std::vector<model::Intention> all, const std::vector<model::Flow>& flows);

// A line for each caller that fares otherwise by this one of `after`, or by its deletion if `after` lacks it.
[[nodiscard]] Result<std::vector<std::string>> effects_of(Client& client, const model::Intention& one, const std::vector<model::Intention>& after, const std::vector<model::Flow>& flows);
// A line for each place that the service's requests would go to, with its instances, and one for its callers. after: has the entry.
[[nodiscard]] Result<std::vector<std::string>> effects_of(Client& client, const model::ConfigEntry& entry, const model::Catalog& after, const std::vector<model::Flow>& flows);

}  // namespace mesh::cli
