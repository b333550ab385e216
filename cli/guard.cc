#include "cli/guard.h"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <tuple>

#include "base/clock.h"
#include "base/os/file.h"
#include "base/os/spawn.h"
#include "cli/child.h"

namespace mesh::cli {
namespace {

constexpr int kNotStarted = 127;
constexpr Duration kKillAgainAfter = milliseconds(100);  // for what was started meanwhile
constexpr Duration kKilledWithin = seconds(5);            // else it cannot be seen or killed, and is left
constexpr int kLeaseFd = STDERR_FILENO + 1;

// Children by their parent, of all processes that can be seen.
std::multimap<pid_t, pid_t> process_tree() {
  std::multimap<pid_t, pid_t> tree;
  std::error_code failure;
  if (std::filesystem::read_symlink("/proc/self", failure) != std::to_string(getpid())) return tree;  // the numbers of another namespace
  for (std::filesystem::directory_iterator entry("/proc", failure), end; !failure && entry != end; entry.increment(failure)) {
    const pid_t process = std::atoi(entry->path().filename().c_str());
    const auto stat = read_file(entry->path() / "stat", ByteCount(4096));
    if (process == 0 || !stat.ok()) continue;
    const std::size_t name_end = stat->rfind(')');  // "PID (NAME) STATE PARENT ...", proc(5)
    pid_t parent = 0;
    if (name_end != Bytes::npos && std::sscanf(stat->c_str() + name_end, ") %*c %d", &parent) == 1) tree.emplace(parent, process);
  }
  return tree;
}

// Descendants of this process but the `spared` ones and theirs. Parents first: a script is not to go on with its next line.
std::vector<pid_t> all_below(const std::set<pid_t>& spared = {}) {
  std::multimap<pid_t, pid_t> tree = process_tree();
  std::vector<pid_t> found{getpid()};
  for (std::size_t i = 0; i < found.size(); ++i)
    while (const auto child = tree.extract(found[i]))
      if (!spared.contains(child.mapped())) found.push_back(child.mapped());
  found.erase(found.begin());
  return found;
}

// As sigwaitinfo(); -1 at the deadline.
int await_signal(MonoTime deadline) {
  sigset_t all;
  sigfillset(&all);
  const Duration left = std::max(deadline - mono_now(), Duration::zero());
  const timespec time{left / seconds(1), left % seconds(1) / std::chrono::nanoseconds(1)};
  return sigtimedwait(&all, nullptr, &time);
}

// The guard's own process. All signals are blocked; SIGIO tells that the pipe of the lease has news.
class Guarding {
 public:
  int run(int lease_fd, const std::vector<std::string>& words) {
    prctl(PR_SET_NAME, "mesh-guard");  // 'killall -9 meshctl' leaves it
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    fcntl(lease_fd, F_SETOWN, getpid());
    fcntl(lease_fd, F_SETFL, O_NONBLOCK | O_ASYNC);
    const Result<pid_t> program = lease_holds(lease_fd) ? spawn(words) : error(Code::Timeout, "the lock expired before '{}' was started", words.front());
    if (!program.ok()) {
      std::fprintf(stderr, "meshctl: %s\n", program.error().message.c_str());
      return kNotStarted;
    }
    program_ = *program;
    setsid();  // out of reach of signals to the program's group; a group in the same session would disturb its job control
    dup2(lease_fd, kLeaseFd);
    closefrom(kLeaseFd + 1);  // connections of meshctl
    await_program();
    if (!exit_status_ || *exit_status_ != 0) end_all();
    return exit_status_.value_or(128 + SIGKILL);
  }

 private:
  bool lease_holds(int lease_fd) {
    ssize_t got = 0;
    while ((got = read(lease_fd, &lease_end_, sizeof lease_end_)) > 0) continue;
    return got != 0 && mono_now() < lease_end_;
  }

  void await_program() {
    while (!exit_status_ && lease_holds(kLeaseFd)) {
      const int number = await_signal(lease_end_);
      if (number == SIGTERM || number == SIGHUP) kill(program_, number);
      reap();
    }
  }

  void end_all() {
    signal_all(SIGTERM);
    const MonoTime kill_at = std::min(mono_now(), lease_end_) + kKillAfter;  // a pause earns no extra time
    const MonoTime give_up_at = std::max(mono_now(), kill_at) + kKilledWithin;
    while (reap()) {
      if (mono_now() >= give_up_at) return (void)std::fputs("meshctl: could not terminate a process started by the command\n", stderr);
      if (mono_now() >= kill_at) signal_all(SIGKILL);
      await_signal(std::max(kill_at, mono_now() + kKillAgainAfter));
    }
  }

  void signal_all(int number) const {
    const std::vector<pid_t> below = all_below();
    if (below.empty() && !exit_status_) kill(program_, number);  // without /proc
    for (const pid_t process : below) kill(process, number);
  }

  // False: no child is left.
  bool reap() {
    int status = 0;
    pid_t ended = 0;
    while ((ended = waitpid(-1, &status, WNOHANG)) > 0)
      if (ended == program_) exit_status_ = shell_status(status);
    return ended == 0;
  }

  pid_t program_ = -1;
  MonoTime lease_end_{};
  std::optional<int> exit_status_;  // of the program
};

}  // namespace

Result<Guard> Guard::start(const std::vector<std::string>& words, MonoTime lease_end) {
  const auto failed = [&words](int fault) { return io_error(fmt::format("while starting '{}'", words.front()), fault); };
  int ends[2];
  if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0) return failed(errno);
  Guard guard;
  guard.lease_read_ = UniqueFd(ends[0]);
  guard.lease_write_ = UniqueFd(ends[1]);
  guard.set_lease_end(lease_end);
  for (const pid_t process : all_below()) guard.earlier_.insert(process);
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  std::signal(SIGCHLD, SIG_DFL);  // if it is ignored, nobody is told of an end
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  guard.pid_ = fork();
  if (guard.pid_ == 0) {
    guard.lease_write_.reset();
    _exit(Guarding().run(guard.lease_read_.get(), words));
  }
  const int fault = errno;
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  if (guard.pid_ < 0) return failed(fault);
  return guard;
}

// A pipe that is full is one that nobody reads.
void Guard::set_lease_end(MonoTime lease_end) const { std::ignore = write(lease_write_.get(), &lease_end, sizeof lease_end); }

void Guard::kill_orphans() const {
  const MonoTime deadline = mono_now() + kKilledWithin;
  while (mono_now() < deadline) {
    std::vector<pid_t> killed = all_below(earlier_);
    std::erase_if(killed, [](pid_t process) { return kill(process, SIGKILL) != 0; });
    if (killed.empty()) return;
    for (const pid_t process : killed) waitpid(process, nullptr, 0);  // each is a child once its parent has ended
  }
}

}  // namespace mesh::cli
