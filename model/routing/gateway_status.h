// The Status that Consul reports for an api-gateway and its routes. It follows from the entries, and is not
// stored. Pure; any thread.
#pragma once

#include "base/text/json.h"
#include "model/catalog/catalog.h"

namespace mesh::model {

// Writes the member Status of an open object, or nothing if this kind of entry has none.
void write_gateway_status(JsonWriter& out, const Catalog& catalog, const ConfigEntry& entry);

}  // namespace mesh::model
