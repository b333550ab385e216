// Reads the configuration files for meshctl and the daemons; model/config/config.h parses them. Blocking; any
// thread.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "base/result.h"
#include "model/config/config.h"

namespace mesh::cli {

inline constexpr std::size_t kConfigFilesMax = 1024;

// Errors: NotFound if the main file is missing; Invalid, with one line per validation error; Io.
[[nodiscard]] Result<model::Config> load_config(const model::ConfigSources& sources);
// The same, if the main file has already been read.
[[nodiscard]] Result<model::Config> load_config(const model::ConfigSources& sources,
                                                model::ConfigTexts texts);

// The path itself if it is a file, otherwise the folder's *.hcl and *.json files, sorted by name.
[[nodiscard]] Result<std::vector<std::string>> consul_files(const std::string& path);

// The kernel's host name, including any domain. Empty if it cannot be read.
[[nodiscard]] std::string full_host_name();

}  // namespace mesh::cli
