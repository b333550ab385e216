#include "cli/guard.h"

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

#include "base/clock.h"
#include "base/file.h"
#include "base/spawn.h"
#include "cli/child.h"

namespace mesh::cli {
namespace {

constexpr int kNotStarted = 127;
constexpr Duration kKillAfter = seconds(5);
constexpr Duration kKillAgainAfter = milliseconds(100);  // for what was started meanwhile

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

// As sigwaitinfo(); -1 at the deadline.
int await_signal(MonoTime deadline, siginfo_t& info) {
  sigset_t all;
  sigfillset(&all);
  const Duration left = std::max(deadline - mono_now(), Duration::zero());
  const timespec time{left / seconds(1), left % seconds(1) / std::chrono::nanoseconds(1)};
  return sigtimedwait(&all, &info, &time);
}

// False: no child is left.
bool reap(pid_t program, std::optional<int>& exit_status) {
  int status = 0;
  pid_t ended = 0;
  while ((ended = waitpid(-1, &status, WNOHANG)) > 0)
    if (ended == program) exit_status = shell_status(status);
  return ended == 0;
}

// The program's status; none: the lease has run out first.
std::optional<int> await_program(pid_t program, MonoTime lease_end) {
  std::optional<int> exit_status;
  while (!exit_status && mono_now() < lease_end) {
    siginfo_t info{};
    const int number = await_signal(lease_end, info);
    if (number == SIGTERM || number == SIGHUP) kill(program, number);
    if (number == SIGRTMIN) lease_end = mono_now() + milliseconds(info.si_code == SI_QUEUE ? info.si_value.sival_int : 0);
    reap(program, exit_status);
  }
  return exit_status;
}

void end_all(pid_t program, std::optional<int>& exit_status) {
  signal_all_below(SIGTERM);
  const MonoTime kill_at = mono_now() + kKillAfter;
  for (siginfo_t info{}; reap(program, exit_status); await_signal(std::max(kill_at, mono_now() + kKillAgainAfter), info)) {
    if (mono_now() < kill_at) continue;
    signal_all_below(SIGKILL);
    if (!exit_status) kill(program, SIGKILL);  // also without /proc
  }
}

// REQUIRES that all signals are blocked. SIGRTMIN brings what is left of the lease, in milliseconds.
int guard(pid_t parent, const std::vector<std::string>& words, MonoTime lease_end) {
  prctl(PR_SET_NAME, "mesh-guard");  // 'killall -9 meshctl' leaves it
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  prctl(PR_SET_PDEATHSIG, SIGRTMIN);
  if (getppid() != parent) return kNotStarted;
  const Result<pid_t> program = spawn(words);
  if (!program.ok()) {
    std::fprintf(stderr, "meshctl: %s\n", program.error().message.c_str());
    return kNotStarted;
  }
  setpgid(0, 0);                 // and so does a signal to the group
  closefrom(STDERR_FILENO + 1);  // connections of meshctl
  std::optional<int> exit_status = await_program(*program, lease_end);
  if (exit_status != 0) end_all(*program, exit_status);
  return *exit_status;
}

}  // namespace

Result<pid_t> spawn_guarded(const std::vector<std::string>& words, MonoTime lease_end) {
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  std::signal(SIGCHLD, SIG_DFL);  // if it is ignored, nobody is told of an end
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  const pid_t parent = getpid(), process = fork();
  if (process == 0) _exit(guard(parent, words, lease_end));
  const int fault = errno;
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  if (process < 0) return io_error(fmt::format("while starting '{}'", words.front()), fault);
  return process;
}

void set_lease_end(pid_t guard, MonoTime lease_end) {
  sigqueue(guard, SIGRTMIN, {.sival_int = static_cast<int>((lease_end - mono_now()) / milliseconds(1))});
}

// Parents first: a script is not to go on with its next line.
void signal_all_below(int number) {
  std::multimap<pid_t, pid_t> tree = process_tree();
  std::vector<pid_t> found{getpid()};
  for (std::size_t i = 0; i < found.size(); ++i)
    while (const auto child = tree.extract(found[i])) kill(found.emplace_back(child.mapped()), number);
}

}  // namespace mesh::cli
