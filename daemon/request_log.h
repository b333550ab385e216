// RequestLog: while it lives, the lines of requests (LOG_EVENT) go to a file or a unix socket of their own, as JSON. A thread writes them,
// many at a time; a disk or reader that hangs holds up that thread and no request. Lines that find the queue full or cannot be written are
// dropped and counted (LogCounts::dropped_total); the log says when that begins and when it ends.
//
// A file that is full becomes FILE.1, that one FILE.2, up to kRequestLogFilesKept. One that somebody has moved or removed is made anew.
//
// Threads: write() from any; construction and destruction by the owner, before the threads that log start and after they are joined.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/fd.h"
#include "base/log.h"
#include "base/mailbox.h"
#include "base/result.h"
#include "base/thread.h"
#include "model/config.h"

namespace mesh::daemon {

inline constexpr std::size_t kRequestLogLinesMax = 8192;  // that wait
inline constexpr std::uint64_t kRequestLogFileBytesMax = std::uint64_t{100} << 20;
inline constexpr int kRequestLogFilesKept = 4;            // beside the one that is written

class RequestLog final : public LogSink {
 public:
  // to: an absolute path, or unix: and that of a stream socket.
  explicit RequestLog(std::string to, std::uint64_t file_bytes_max = kRequestLogFileBytesMax);
  // Writes what waits; a reader has a few seconds for it.
  ~RequestLog() override;
  RequestLog(const RequestLog&) = delete;
  RequestLog& operator=(const RequestLog&) = delete;

  void write(LogLevel level, std::string_view line) override;

 private:
  void run();
  [[nodiscard]] Status put(std::string_view text);
  [[nodiscard]] Status open_file();
  [[nodiscard]] Status open_socket();
  void note(const Status& written);

  const std::string to_;
  const std::uint64_t file_bytes_max_;
  Mailbox<std::string> lines_{kRequestLogLinesMax};
  UniqueFd fd_;           // the thread's
  bool failing_ = false;  // likewise
  bool torn_ = false;     // likewise: the file ends within a line
  Thread thread_;         // last: it uses the others
};

// Null: requests have their lines in the log itself.
[[nodiscard]] std::unique_ptr<RequestLog> request_log_of(const model::Config& config);

}  // namespace mesh::daemon
