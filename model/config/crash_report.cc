#include "model/config/crash_report.h"

#include <algorithm>
#include <charconv>

#include "base/text/scan.h"
#include "base/text/time_text.h"

namespace mesh::model {

std::string_view crash_field(std::string_view text, std::string_view key) {
  while (!text.empty()) {
    const std::string_view line = take_until(text, '\n');
    if (line.starts_with(key)) return line.substr(key.size());
  }
  return {};
}

std::string crash_log_heading(const LastCrash& crash) {
  return fmt::format("Crash: {}\nTime: {}{}\n", crash.count, crash.cause == kKilledCause ? "before " : "",
                     format_time(crash.time));
}

std::optional<LastCrash> parse_crash_log(std::string_view log) {
  const std::string_view when = crash_field(log, "Time: ");
  const auto time = parse_time(when.substr(when.rfind(' ') + 1));
  if (!time) return std::nullopt;
  LastCrash crash{.time = *time, .cause = std::string(crash_field(log, kCrashCauseKey))};
  const std::string_view count = crash_field(log, "Crash: ");
  std::from_chars(count.data(), count.data() + count.size(), crash.count);
  return crash;
}

std::string describe_crash(const LastCrash& crash) {
  return fmt::format("crashed {} {} ({})", crash.cause == kKilledCause ? "before" : "at",
                     format_time(crash.time), crash.cause);
}

}  // namespace mesh::model
