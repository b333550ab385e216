#include "daemon/process/crash_log.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "agent/doctor/finding.h"
#include "base/clock.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "base/version.h"
#include "daemon/commands/commit.h"
#include "daemon/process/crash_handler.h"

namespace mesh::daemon {
namespace {

using model::LastCrash;

Result<Bytes> read_crash_file(const std::string& path) {
  return read_file(path, ByteCount{model::kCrashLogBytesMax});
}

// Adds the report that the previous process left, if any, to the log. Returns the newest crash.
std::optional<LastCrash> collect_crash(const std::string& run_dir) {
  std::optional<LastCrash> last = read_last_crash(run_dir);
  const std::string running = model::running_path(run_dir);
  struct stat status{};
  auto report = read_crash_file(running);
  if (!report.ok() || ::stat(running.c_str(), &status) != 0) return last;
  LastCrash crash{.count = (last ? last->count : 0) + 1,
                  .time = WallTime(seconds(status.st_mtim.tv_sec)),
                  .cause = std::string(model::crash_field(*report, model::kCrashCauseKey))};
  if (crash.cause.empty()) {  // the handler did not run, so only the time of this start is known
    crash.time = std::chrono::ceil<seconds>(wall_now());
    crash.cause = model::kKilledCause;
    *report += fmt::format("{}{}\n", model::kCrashCauseKey, crash.cause);
  }
  const std::string path = model::crash_log_path(run_dir);
  LOG_WARN("the previous process crashed", {"cause", crash.cause}, {"report", path});
  std::string text = model::crash_log_heading(crash) + *report + "\n";
  if (const auto older = read_crash_file(path); older.ok()) text += *older;
  if (text.size() > model::kCrashLogBytesMax) text.resize(text.rfind('\n', model::kCrashLogBytesMax - 1) + 1);
  if (const Status saved = write_file_atomic(path, text); !saved.ok())
    LOG_WARN("cannot save the crash report", {"why", saved.error()});
  return crash;
}

Result<UniqueFd> mark_running(const std::string& run_dir) {
  MESH_TRY_STATUS(make_dirs(run_dir, 0755));
  const std::string path = model::running_path(run_dir);
  ::unlink(path.c_str());
  UniqueFd file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0640));
  const std::string text = fmt::format("Version: {} ({})\nPID: {}\n", version(), build_commit(), getpid());
  if (!file || ::write(file.get(), text.data(), text.size()) < 0) return io_error("write " + path, errno);
  return file;
}

}  // namespace

std::optional<LastCrash> read_last_crash(const std::string& run_dir) {
  const auto text = read_crash_file(model::crash_log_path(run_dir));
  return text.ok() ? model::parse_crash_log(*text) : std::nullopt;
}

model::Finding crash_finding(const LastCrash& crash, WallTime now) {
  const agent::doctor::Place place{"crashes", "this daemon"};
  std::string what = model::describe_crash(crash);
  if (crash.count > 1) what += fmt::format("; {} crashes since boot", crash.count);
  if (now - crash.time > model::kCrashWarningTime) return agent::doctor::ok(place, what);
  return agent::doctor::warning(
      place, what,
      "run 'meshctl debug' to collect the crash report and the log; this warning ends after a day");
}

CrashLog::CrashLog(std::string run_dir, MetricRegistry& metrics) : run_dir_(std::move(run_dir)) {
  const LastCrash last = collect_crash(run_dir_).value_or(LastCrash());
  metrics.counter({"meshd_crashes_total", "Crashes of the daemon since the host booted, including SIGKILL"})
      .add(last.count);
  metrics.gauge_function(
      {"meshd_last_crash_seconds",
       "Unix time of the daemon's last crash (after SIGKILL, of the next start); 0 if there was none"},
      [time = last.time] { return std::chrono::duration<double>(time.time_since_epoch()).count(); });
  if (auto file = mark_running(run_dir_); file.ok())
    running_ = std::move(*file);
  else
    LOG_WARN("a crash of this process will not be reported", {"why", file.error()});
  set_crash_file(running_.get());
}

CrashLog::~CrashLog() {
  set_crash_file(-1);
  ::unlink(model::running_path(run_dir_).c_str());
}

}  // namespace mesh::daemon
