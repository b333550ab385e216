#include "cli/guard.h"

#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <map>

#include "base/file.h"
#include "base/spawn.h"
#include "cli/child.h"

namespace mesh::cli {
namespace {

constexpr int kNotStarted = 127;

// Children by their parent, of all processes that can be seen.
std::multimap<pid_t, pid_t> process_tree() {
  std::multimap<pid_t, pid_t> tree;
  std::error_code failure;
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

// Parents first: a script is not to go on with its next line.
void signal_all_below(int number) {
  std::multimap<pid_t, pid_t> tree = process_tree();
  std::vector<pid_t> found{getpid()};
  for (std::size_t i = 0; i < found.size(); ++i)
    while (const auto child = tree.extract(found[i])) kill(found.emplace_back(child.mapped()), number);
}

int guard(pid_t program) {
  sigset_t all;
  sigfillset(&all);
  std::optional<int> exit_status;
  bool ending = false, killing = false;
  for (;;) {
    const int number = sigwaitinfo(&all, nullptr);
    if (number == SIGHUP && !exit_status) kill(program, SIGHUP);
    if (number == SIGTERM || number == kGuardEndAll) {
      ending = true;
      signal_all_below(SIGTERM);
    }
    if (number == kGuardEndAll && !std::exchange(killing, true)) alarm(static_cast<unsigned>(kGuardKillAfter / seconds(1)));
    if (number == SIGALRM && killing) {
      signal_all_below(SIGKILL);
      alarm(1);  // for what was started meanwhile
    }
    int status = 0;
    pid_t ended = 0;
    while ((ended = waitpid(-1, &status, WNOHANG)) > 0)
      if (ended == program) exit_status = shell_status(status);
    if (exit_status && (!ending || ended < 0)) return *exit_status;
  }
}

// REQUIRES that all signals are blocked.
int become_guard(pid_t parent, const std::vector<std::string>& words) {
  prctl(PR_SET_NAME, "mesh-guard");  // 'killall -9 meshctl' leaves it
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  prctl(PR_SET_PDEATHSIG, kGuardEndAll);
  if (getppid() != parent) return kNotStarted;
  const Result<pid_t> program = spawn(words);
  if (!program.ok()) {
    std::fprintf(stderr, "meshctl: %s\n", program.error().message.c_str());
    return kNotStarted;
  }
  closefrom(STDERR_FILENO + 1);  // connections of meshctl
  return guard(*program);
}

}  // namespace

Result<pid_t> spawn_guarded(const std::vector<std::string>& words) {
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  const pid_t parent = getpid(), process = fork();
  if (process == 0) _exit(become_guard(parent, words));
  const int fault = errno;
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  if (process < 0) return io_error(fmt::format("while starting '{}'", words.front()), fault);
  return process;
}

}  // namespace mesh::cli
