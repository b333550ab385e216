#include "daemon/process/line_log.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <system_error>
#include <utility>

#include "base/clock.h"

namespace mesh::daemon {

namespace {

constexpr std::string_view kSocketScheme = "unix:";
constexpr int kGatherMs = 20;               // between two writes: a thread that is woken for each line costs more than the line
constexpr timeval kReaderTimeMax{1, 0};     // for a socket to take anything, and about that for all of a write

Error failed_to(std::string_view what) {
  const int cause = errno;
  return error(Code::Unavailable, "cannot {} the log destination: {}", what, std::generic_category().message(cause));
}

}  // namespace

LineLog::LineLog(const char* kind, std::string to, std::uint64_t file_bytes_max)
    : kind_(kind), to_(std::move(to)), file_bytes_max_(file_bytes_max), thread_(kind, [this] { run(); }) {}

LineLog::~LineLog() {
  queue_.change([](Queue& queue) { queue.closed = true; });
}

void LineLog::write(LogLevel, std::string_view line) {
  const auto append = [line](Queue& queue) -> std::size_t {
    if (queue.closed || queue.lines == kLineLogLinesMax) return 0;
    queue.text.append(line).push_back('\n');
    return ++queue.lines;
  };
  const std::size_t position = queue_.change(append, Monitor<Queue>::Wake::Nobody);
  if (position == 0) log_detail::count_dropped();
  if (position == 1) queue_.wake_one();
}

// Waits for lines or for the end. The two buffers alternate, and are freed when a backlog or the traffic ends.
void LineLog::take(Queue& batch) {
  if (batch.text.size() < batch.text.capacity() / 16) free_bytes(batch.text);
  batch.text.clear();
  queue_.wait([&batch](Queue& queue, MonoTime) -> std::optional<MonoTime> {
    if (queue.lines == 0 && !queue.closed) {
      free_bytes(queue.text);
      free_bytes(batch.text);
      return kNever;
    }
    batch.text.swap(queue.text);
    batch.lines = std::exchange(queue.lines, 0);
    batch.closed = queue.closed;
    return std::nullopt;
  });
}

void LineLog::run() {
  note(put({}));  // whoever starts it hears at once what is wrong
  Queue batch;
  for (take(batch); batch.lines != 0; take(batch)) {
    const Status written = put(batch.text);
    if (!written.ok()) log_detail::count_dropped(batch.lines);
    note(written);
    if (!batch.closed) ::poll(nullptr, 0, kGatherMs);
  }
}

// Half a line is never continued by another one: a socket that has failed is closed, in a file the next one has a line of its own.
Status LineLog::put(std::string_view text) {
  const bool socket = to_.starts_with(kSocketScheme);
  MESH_TRY_STATUS(socket ? open_socket() : open_file());
  if (torn_ && !socket && ::write(fd_.get(), "\n", 1) != 1) return failed_to("write to");
  torn_ = false;
  const MonoTime end = mono_now() + seconds(kReaderTimeMax.tv_sec);
  while (!text.empty()) {
    const ssize_t taken = socket ? ::send(fd_.get(), text.data(), text.size(), MSG_NOSIGNAL) : ::write(fd_.get(), text.data(), text.size());
    const bool failed = taken < 0 && errno != EINTR;
    if (taken > 0) {
      torn_ = text[static_cast<std::size_t>(taken) - 1] != '\n';
      text.remove_prefix(static_cast<std::size_t>(taken));
    }
    if (!failed && (text.empty() || mono_now() < end)) continue;
    const Error why = failed ? failed_to("write to") : error(Code::Timeout, "the log destination is too slow");
    fd_.reset();
    return why;
  }
  return {};
}

// For each write: so it is the file that has the name now. A pipe without a reader is not waited for.
Status LineLog::open_file() {
  const auto numbered = [this](int number) { return number == 0 ? to_ : fmt::format("{}.{}", to_, number); };
  struct stat found{};
  if (::stat(to_.c_str(), &found) == 0 && S_ISREG(found.st_mode) && static_cast<std::uint64_t>(found.st_size) >= file_bytes_max_) {
    for (int number = kLineLogFilesKept; number > 0; --number)
      if (std::rename(numbered(number - 1).c_str(), numbered(number).c_str()) != 0 && errno != ENOENT) return failed_to("rotate");
  }
  UniqueFd fd(::open(to_.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK, 0640));
  if (!fd) return failed_to("open");
  fd_ = std::move(fd);
  return {};
}

// Anew if its reader has gone meanwhile.
Status LineLog::open_socket() {
  pollfd ended{.fd = fd_.get(), .events = 0, .revents = 0};
  if (fd_ && ::poll(&ended, 1, 0) <= 0) return {};
  fd_.reset();
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  to_.copy(address.sun_path, sizeof address.sun_path - 1, kSocketScheme.size());
  UniqueFd fd(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  ::setsockopt(fd.get(), SOL_SOCKET, SO_SNDTIMEO, &kReaderTimeMax, sizeof kReaderTimeMax);
  if (::connect(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) return failed_to("connect to");
  fd_ = std::move(fd);
  return {};
}

void LineLog::note(const Status& written) {
  if (std::exchange(failing_, !written.ok()) == !written.ok()) return;
  if (written.ok()) LOG_INFO("log output has resumed", {"of", kind_}, {"to", to_});
  else LOG_WARN("dropping log lines", {"of", kind_}, {"to", to_}, {"why", written.error()},
                {"try", "give the unit write access: LogsDirectory=meshd for /var/log/meshd, or ReadWritePaths= for other paths"});
}

std::unique_ptr<RequestLog> request_log_of(const model::Config& config) {
  return config.log_requests_to.empty() ? nullptr : std::make_unique<RequestLog>(config.log_requests_to);
}

}  // namespace mesh::daemon
