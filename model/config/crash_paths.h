// The files in run_dir through which a daemon reports its crashes (docs/internals/formats/agent-files.md).
#pragma once

#include <cstddef>
#include <string>

namespace mesh::model {

inline constexpr std::size_t kCrashLogBytesMax = std::size_t{64} << 10;

// Exists while a daemon runs. If the daemon crashes, the file holds its report until the next start.
[[nodiscard]] inline std::string running_path(const std::string& run_dir) { return run_dir + "/running"; }

// The reports of recent crashes, newest first.
[[nodiscard]] inline std::string crash_log_path(const std::string& run_dir) { return run_dir + "/crashes"; }

}  // namespace mesh::model
