// Reads the parts of a support bundle that need no agent. The results are not redacted. Blocking.
#pragma once

#include <string>

#include "base/text/json.h"
#include "model/config/config.h"

namespace mesh::cli {

inline constexpr std::size_t kBundleLogBytesMax = std::size_t{1} << 20;
inline constexpr std::size_t kBundleFilesMax = 1024;  // configuration files; data directory entries

// The YAML files as a list of trees, without comments. A file that does not parse is only named.
[[nodiscard]] JsonValue read_config_trees(const model::ConfigSources& sources);

// The last complete lines of `file`, or of the units' journal if `file` is empty.
[[nodiscard]] Result<std::string> read_recent_log(const std::string& file);

// Modes, owners, sizes and names. No file is opened.
[[nodiscard]] Result<std::string> list_data_dir(const std::string& path);

// The kernel, distribution, resolver, addresses and routes.
[[nodiscard]] std::string describe_system();

// Recent crash reports, newest first; empty if there are none. If the agent is down, its last run comes
// first.
[[nodiscard]] Result<std::string> read_crash_reports(const std::string& run_dir, bool agent_is_down);

}  // namespace mesh::cli
