// Release 0.1.0 did not merge Consul's files by Consul's rules. For some files the correct result allows more
// access than 0.1.0 did, and an upgrade must not open that access by itself. Pure; any thread.
#pragma once

#include <string_view>

#include "base/result.h"
#include "model/config/config.h"

namespace mesh::model {

// Like parse_config, but keeps the value that 0.1.0 used wherever the correct one could allow more. Each such
// key gets a warning that ends with `remedy`.
[[nodiscard]] Result<Config> parse_config_without_widening(const ConfigSources& sources, ConfigTexts texts,
                                                           std::string_view remedy);

}  // namespace mesh::model
