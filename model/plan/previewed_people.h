// Completes a copy of the catalog, so that a preview can judge people by their groups. Pure; any thread.
#pragma once

#include <vector>

#include "model/catalog/catalog.h"
#include "model/telemetry/flow.h"

namespace mesh::model {

[[nodiscard]] Status add_principal(Catalog& catalog, const Principal& principal);
// Adds the people and groups that these flows name, for a client without access to the list of people.
[[nodiscard]] Status add_people_of(Catalog& catalog, const std::vector<Flow>& flows);
// Adds the groups that the servers would bind if these rules were written.
[[nodiscard]] Status add_new_groups(Catalog& catalog, const std::vector<Intention>& rules);

}  // namespace mesh::model
