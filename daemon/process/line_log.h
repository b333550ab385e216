// LineLog: lines of one kind, of requests or of the audit, go to a file or a unix socket of their own. A thread writes them,
// many at a time; a disk or reader that hangs holds up that thread and no request. Lines that find the queue full or cannot be written are
// dropped and counted (LogCounts::dropped_total); the log says when that begins and when it ends.
//
// A file that is full becomes FILE.1, that one FILE.2, up to kLineLogFilesKept. One that somebody has moved or removed is made anew.
//
// Threads: write() from any; construction and destruction by the owner, before the threads that log start and after they are joined.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/os/fd.h"
#include "base/telemetry/log.h"
#include "base/monitor.h"
#include "base/result.h"
#include "base/os/thread.h"
#include "model/config/config.h"

namespace mesh::daemon {

inline constexpr std::size_t kLineLogLinesMax = 8192;  // that wait
inline constexpr std::uint64_t kLineLogFileBytesMax = std::uint64_t{100} << 20;
inline constexpr int kLineLogFilesKept = 4;            // beside the one that is written

class LineLog : public LogSink {
 public:
  // kind: a literal, as in the key log.KIND_to. to: an absolute path, or unix: and that of a stream socket.
  LineLog(const char* kind, std::string to, std::uint64_t file_bytes_max = kLineLogFileBytesMax);
  // Writes what waits; a reader has a few seconds for it.
  ~LineLog() override;
  LineLog(const LineLog&) = delete;
  LineLog& operator=(const LineLog&) = delete;

  void write(LogLevel level, std::string_view line) override;

 private:
  struct Queue {
    std::string text;
    std::size_t lines = 0;
    bool closed = false;
  };

  void run();
  void take(Queue& batch);
  [[nodiscard]] Status put(std::string_view text);
  [[nodiscard]] Status open_file();
  [[nodiscard]] Status open_socket();
  void note(const Status& written);

  const std::string_view kind_;
  const std::string to_;
  const std::uint64_t file_bytes_max_;
  Monitor<Queue> queue_;
  UniqueFd fd_;           // the thread's
  bool failing_ = false;  // likewise
  bool torn_ = false;     // likewise: the file ends within a line
  Thread thread_;         // last: it uses the others
};

// While it lives it has the lines of LOG_EVENT, as JSON.
class RequestLog final : public LineLog {
 public:
  explicit RequestLog(std::string to, std::uint64_t file_bytes_max = kLineLogFileBytesMax) : LineLog("requests", std::move(to), file_bytes_max) { set_log_event_sink(this); }
  ~RequestLog() override { set_log_event_sink(nullptr); }
};

// Null: requests have their lines in the log itself.
[[nodiscard]] std::unique_ptr<RequestLog> request_log_of(const model::Config& config);

}  // namespace mesh::daemon
