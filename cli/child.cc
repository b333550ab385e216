#include "cli/child.h"

#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>

#include "base/check.h"

namespace mesh::cli {
namespace {

constexpr Duration kChildPollInterval = milliseconds(20);

}  // namespace

int shell_status(int wait_status) { return WIFEXITED(wait_status) ? WEXITSTATUS(wait_status) : 128 + WTERMSIG(wait_status); }

Child::Child(net::Loop& loop, pid_t pid)
    : pid_(pid), descriptor_(static_cast<int>(syscall(SYS_pidfd_open, pid, 0))), poll_(loop, [this] { reap(); }) {
  if (descriptor_)
    if (auto watcher = net::Readable::watch(loop, descriptor_.get(), [this] { reap(); }); watcher.ok()) ended_ = std::move(*watcher);
  if (ended_ == nullptr) poll_.start_after(kChildPollInterval);
}

Child::~Child() { CHECK(exit_status_.has_value(), "a child process was not reaped"); }

void Child::reap() {
  int status = 0;
  if (waitpid(pid_, &status, WNOHANG) != pid_) {
    if (ended_ == nullptr) poll_.start_after(kChildPollInterval);
    return;
  }
  exit_status_ = shell_status(status);
  killed_ = WIFSIGNALED(status);
  ended_.reset();
}

void Child::signal(int number) const {
  if (!exit_status_) kill(pid_, number);
}

}  // namespace mesh::cli
