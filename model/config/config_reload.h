// Finds the configuration changes that a reload cannot apply. Pure; any thread.
#pragma once

#include <string>
#include <vector>

#include "model/config/config.h"

namespace mesh::model {

// Keys without kReloadable whose effective values differ, such as "ports.http".
// REQUIRES that both configurations come from parse_config().
[[nodiscard]] std::vector<std::string> keys_for_restart(const Config& running, const Config& next);

// What is in effect after a reload: the reloadable keys of `next` and the other keys of `running`.
[[nodiscard]] Config config_after_reload(const Config& running, const Config& next);

// Passes a configuration to another process of the same release. The bytes include tokens.
[[nodiscard]] Bytes encode_config(const Config& config);
[[nodiscard]] Result<Config> decode_config(ByteView bytes);

}  // namespace mesh::model
