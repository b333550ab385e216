// Formats a configuration entry in the manual's YAML style, for editing. Pure; any thread.
#pragma once

#include <string>

#include "base/text/json.h"

namespace mesh::model {

// `entry` is the JSON of an entry of any kind, including service-intentions. Field names become snake_case,
// while the keys of maps are preserved. Fields that the servers maintain are omitted. read_policy_file()
// reads the result.
[[nodiscard]] std::string entry_yaml(const JsonValue& entry);

}  // namespace mesh::model
