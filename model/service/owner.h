// Whose a row of an instance or check is (docs/services.md): of the agent of its node, which keeps it as its local state says and takes it
// away when that has none; or of whoever wrote it to the catalog, and then no agent touches it.
#pragma once

#include <cstdint>

#include "base/schema/message.h"

namespace mesh::model {

#define MESH_OWNER_VALUES(E) E(0, Agent, "agent") E(1, Catalog, "catalog")
MESH_ENUM(Owner, std::uint8_t, MESH_OWNER_VALUES)

}  // namespace mesh::model
