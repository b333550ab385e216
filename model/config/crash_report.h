// The files in run_dir through which a daemon reports its crashes (docs/internals/formats/agent-files.md).
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/time.h"

namespace mesh::model {

inline constexpr std::size_t kCrashLogBytesMax = std::size_t{64} << 10;
inline constexpr Duration kCrashWarningTime = hours(24);
inline constexpr std::string_view kCrashCauseKey = "Cause: ";  // the crash handler's first line
inline constexpr std::string_view kKilledCause = "killed, for example by SIGKILL or for lack of memory";

// Exists while a daemon runs. If the daemon crashes, the file holds its report until the next start.
[[nodiscard]] inline std::string running_path(const std::string& run_dir) { return run_dir + "/running"; }

// The reports of recent crashes, newest first.
[[nodiscard]] inline std::string crash_log_path(const std::string& run_dir) { return run_dir + "/crashes"; }

struct LastCrash {
  std::uint64_t count = 0;  // since run_dir was last emptied, which a reboot does
  WallTime time{};          // only an upper bound for kKilledCause, since a killed process cannot record it
  std::string cause;
};

// The rest of the first line that begins with `key`.
[[nodiscard]] std::string_view crash_field(std::string_view text, std::string_view key);
// The lines that precede a report in the log.
[[nodiscard]] std::string crash_log_heading(const LastCrash& crash);
// Returns the newest crash.
[[nodiscard]] std::optional<LastCrash> parse_crash_log(std::string_view log);
[[nodiscard]] std::string describe_crash(const LastCrash& crash);

}  // namespace mesh::model
