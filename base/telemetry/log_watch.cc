#include "base/telemetry/log_watch.h"

#include <algorithm>
#include <mutex>
#include <utility>

namespace mesh {
namespace {

std::mutex watches_mutex;      // of the list and of all that its watches hold
LogWatch* first_watch = nullptr;

}  // namespace

LogWatch::LogWatch(const Options& options) : options_(options) {
  const std::lock_guard lock(watches_mutex);
  next_ = std::exchange(first_watch, this);
  set_finest();
}

LogWatch::~LogWatch() {
  const std::lock_guard lock(watches_mutex);
  LogWatch** link = &first_watch;
  while (*link != this) link = &(*link)->next_;
  *link = next_;
  set_finest();
}

// Under the lock.
void LogWatch::set_finest() {
  LogLevel finest = LogLevel::Error;
  for (const LogWatch* watch = first_watch; watch != nullptr; watch = watch->next_)
    finest = std::min(finest, watch->options_.level);
  log_detail::set_watcher(first_watch == nullptr ? nullptr : &LogWatch::show, finest);
}

void LogWatch::show(const LogLine& line, std::initializer_list<LogField> fields) {
  const std::lock_guard lock(watches_mutex);
  for (LogWatch* watch = first_watch; watch != nullptr; watch = watch->next_) watch->add(line, fields);
}

void LogWatch::add(const LogLine& line, std::initializer_list<LogField> fields) {
  if (line.level < options_.level) return;
  if (seen_.lines.size() >= kLogWatchLinesMax) {
    ++seen_.lost;
    return;
  }
  seen_.lines.push_back(options_.format == LogFormat::Json ? format_log_json(line, fields) : format_log_terminal(line, fields));
}

LogWatch::Seen LogWatch::take() {
  const std::lock_guard lock(watches_mutex);
  return std::exchange(seen_, {});
}

}  // namespace mesh
