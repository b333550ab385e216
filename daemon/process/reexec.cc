#include "daemon/process/reexec.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>

#include "base/os/file.h"

namespace mesh::daemon {

Result<std::vector<std::string>> own_command_line() {
  MESH_TRY(text, read_file("/proc/self/cmdline", ByteCount{4 << 20}));
  std::vector<std::string> words;
  for (std::size_t at = 0; at < text.size(); at += words.back().size() + 1) words.emplace_back(&text[at]);
  if (words.empty()) return error(Code::Io, "/proc/self/cmdline is empty");
  return words;
}

std::vector<char*> null_terminated(std::vector<std::string>& words) {
  std::vector<char*> pointers;
  pointers.reserve(words.size() + 1);
  for (std::string& word : words) pointers.push_back(word.data());
  pointers.push_back(nullptr);
  return pointers;
}

Reexec::Reexec() {
  for (const char* name : {"NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"})
    if (const char* value = getenv(name)) variables_.emplace_back(name, value);
}

void Reexec::request(UniqueFd parcel) {
  parcel_ = std::move(parcel);
  requested_ = true;
}

Status Reexec::run_if_requested() {
  if (!requested_) return {};
  MESH_TRY(words, own_command_line());
  const std::vector<char*> arguments = null_terminated(words);

  constexpr int kListenFd = 3;  // sd_listen_fds(3)
  if (parcel_ && dup2(parcel_.get(), kListenFd) == kListenFd && fcntl(kListenFd, F_SETFD, 0) == 0) {
    variables_.emplace_back("LISTEN_FDS", "1");
    variables_.emplace_back("LISTEN_PID", std::to_string(getpid()));
  }
  for (const auto& [name, value] : variables_) setenv(name.c_str(), value.c_str(), 1);
  execvp(arguments.front(), arguments.data());
  execv("/proc/self/exe", arguments.data());  // the program was moved or deleted
  return io_error("while restarting the daemon", errno);
}

}  // namespace mesh::daemon
