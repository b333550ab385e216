// Detects that the previous daemon crashed, and keeps the reports (model/config/crash_report.h).
#pragma once

#include <optional>
#include <string>

#include "base/os/fd.h"
#include "base/telemetry/metrics.h"
#include "model/config/crash_report.h"
#include "model/telemetry/finding.h"

namespace mesh::daemon {

// Blocks; any thread.
[[nodiscard]] std::optional<model::LastCrash> read_last_crash(const std::string& run_dir);
[[nodiscard]] model::Finding crash_finding(const model::LastCrash& crash, WallTime now);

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
