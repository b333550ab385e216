// Detects that the previous daemon crashed, and keeps the reports (model/config/crash_paths.h).
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/os/fd.h"
#include "base/telemetry/metrics.h"
#include "base/time.h"
#include "model/telemetry/finding.h"

namespace mesh::daemon {

inline constexpr Duration kCrashWarningTime = hours(24);

struct LastCrash {
  std::uint64_t count = 0;  // since run_dir was last emptied, which a reboot does
  WallTime time{};
  std::string cause;
};

// Blocks; any thread.
[[nodiscard]] std::optional<LastCrash> read_last_crash(const std::string& run_dir);
[[nodiscard]] model::Finding crash_finding(const LastCrash& crash, WallTime now);

// Marks this process as running until the object is destroyed. If the previous process left its mark, records
// a crash. Create it while holding the data directory's lock. Failures are only logged. Main thread.
class CrashLog {
 public:
  CrashLog(std::string run_dir, MetricRegistry& metrics);
  ~CrashLog();
  CrashLog(const CrashLog&) = delete;
  CrashLog& operator=(const CrashLog&) = delete;

 private:
  std::string run_dir_;
  UniqueFd running_;
};

}  // namespace mesh::daemon
