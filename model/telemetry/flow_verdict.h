// What the current policy decides for recorded flows, whatever an earlier policy decided. Pure; any thread.
#pragma once

#include <span>

#include "base/time.h"
#include "model/acl/rights.h"
#include "model/catalog/catalog.h"
#include "model/telemetry/flow.h"

namespace mesh::model {

// Sets `current` and `groups` of each flow. They are unknown if an end is hidden, or `rights` cannot read the
// destination's intentions.
void set_current_verdicts(std::span<Flow> flows, const Catalog& catalog, const Rights& rights, WallTime now);

}  // namespace mesh::model
