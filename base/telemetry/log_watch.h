// LogWatch: while it lives, it gets a copy of what this process logs, for whoever follows the log from outside. Its
// level and format are its own: lines that are finer than the log's level are made for it alone.
//
// Made, asked and destroyed by any thread; lines come from every thread, which share a lock while a watch is open, and
// only then. Limit: kLogWatchLinesMax lines wait for take(); further ones are lost, and counted.
#pragma once

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <string>
#include <vector>

#include "base/telemetry/log.h"

namespace mesh {

inline constexpr std::size_t kLogWatchLinesMax = 1024;

class LogWatch {
 public:
  struct Options {
    LogLevel level = LogLevel::Info;
    LogFormat format = LogFormat::Text;  // "TIME [LEVEL] message key=value ..."
  };
  struct Seen {
    std::vector<std::string> lines;  // the oldest first
    std::uint64_t lost = 0;          // behind them, for want of room
  };

  explicit LogWatch(const Options& options);
  ~LogWatch();
  LogWatch(const LogWatch&) = delete;
  LogWatch& operator=(const LogWatch&) = delete;

  // What has come since the last call.
  [[nodiscard]] Seen take();

 private:
  static void show(const LogLine& line, std::initializer_list<LogField> fields);
  static void set_finest();
  void add(const LogLine& line, std::initializer_list<LogField> fields);

  const Options options_;
  Seen seen_;
  LogWatch* next_ = nullptr;
};

}  // namespace mesh
