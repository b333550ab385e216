// Finds the configuration changes that a reload cannot apply. Pure; any thread.
#pragma once

#include <string>
#include <vector>

#include "model/config.h"

namespace mesh::model {

// Keys without kReloadable whose effective values differ, such as "ports.http".
// REQUIRES that both configurations come from parse_config().
[[nodiscard]] std::vector<std::string> keys_for_restart(const Config& running, const Config& next);

}  // namespace mesh::model
