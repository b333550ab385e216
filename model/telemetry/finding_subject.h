// The subjects of findings that agents up to 0.4.0 describe only in text. Pure; any thread.
#pragma once

#include <string_view>

#include "model/telemetry/finding.h"

namespace mesh::model {

// For a value of the traffic's instance dimension: NODE/ID, or peer/PEER/node/NODE/ID.
[[nodiscard]] FindingSubject instance_subject(std::string_view value);

// Sets a missing subject from `where`. Call it on a finding from another process; no other code may parse
// that text.
void decode_subject(Finding& finding);

}  // namespace mesh::model
