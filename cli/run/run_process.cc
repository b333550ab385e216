#include "cli/run/run_process.h"

#include <grp.h>
#include <pwd.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <csignal>
#include <cstdio>

#include "base/text/integer.h"
#include "cli/child.h"
#include "cli/run/run_cgroup.h"

namespace mesh::cli {
namespace {

constexpr gid_t kNoGroup = 65534;
constexpr int kCannotStartStatus = 127;

// One that is ignored, as under nohup, stays so.
sigset_t relayed_signals() {
  sigset_t set;
  sigemptyset(&set);
  for (const int number : {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2})
    if (struct sigaction now{}; ::sigaction(number, nullptr, &now) == 0 && now.sa_handler != SIG_IGN)
      sigaddset(&set, number);
  return set;
}

[[noreturn]] void fail_to_start(const char* what) {
  std::fputs("meshctl: ", stderr);
  std::perror(what);
  ::_exit(kCannotStartStatus);
}

[[noreturn]] void become_command(char* const* words, const char* procs,
                                 const std::optional<RunAccount>& account, pid_t parent) {
  if (!write_cgroup_file(procs, "0")) fail_to_start(procs);
  if (account && (::setgroups(account->groups.size(), account->groups.data()) != 0 ||
                  ::setgid(account->groups.front()) != 0 || ::setuid(account->uid) != 0))
    fail_to_start("cannot change the user");
  // A change of user clears this.
  if (::prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || ::getppid() != parent) ::_exit(kCannotStartStatus);
  (void)std::signal(SIGPIPE, SIG_DFL);
  sigset_t none;
  sigemptyset(&none);
  ::pthread_sigmask(SIG_SETMASK, &none, nullptr);
  ::execvp(words[0], words);
  fail_to_start(words[0]);
}

}  // namespace

Result<RunAccount> find_run_account(const std::string& user) {
  const auto number = parse_integer<uid_t>(user);
  const passwd* entry = number ? ::getpwuid(*number) : ::getpwnam(user.c_str());
  if (entry == nullptr && number && *number != static_cast<uid_t>(-1))
    return RunAccount{*number, {kNoGroup}, user, "/"};
  if (entry == nullptr) return error(Code::NotFound, "--user: there is no user '{}' on this host", user);
  RunAccount account{entry->pw_uid, std::vector<gid_t>(NGROUPS_MAX), entry->pw_name, entry->pw_dir};
  int count = NGROUPS_MAX;
  ::getgrouplist(account.name.c_str(), entry->pw_gid, account.groups.data(), &count);
  account.groups.resize(static_cast<std::size_t>(std::clamp(count, 1, NGROUPS_MAX)));
  return account;
}

void defer_run_signals() {
  (void)std::signal(SIGCHLD, SIG_DFL);
  sigset_t set = relayed_signals();
  sigaddset(&set, SIGCHLD);
  ::pthread_sigmask(SIG_BLOCK, &set, nullptr);
}

Result<int> run_in_cgroup(const std::vector<std::string>& words, const std::string& folder,
                          const std::optional<RunAccount>& account) {
  sigset_t signals = relayed_signals();
  if (const timespec now{}; ::sigtimedwait(&signals, nullptr, &now) > 0)
    return error(Code::Cancelled, "interrupted before the command started");
  std::vector<char*> arguments;
  for (const std::string& word : words) arguments.push_back(const_cast<char*>(word.c_str()));
  arguments.push_back(nullptr);
  if (account) {
    ::setenv("HOME", account->home.c_str(), 1);
    for (const char* name : {"USER", "LOGNAME"}) ::setenv(name, account->name.c_str(), 1);
    // Every process of that user could read them.
    for (const char* name : {"CONSUL_HTTP_TOKEN", "CONSUL_HTTP_TOKEN_FILE", "MESHD_TOKEN_FILE"})
      ::unsetenv(name);
  }
  const std::string procs = folder + "/cgroup.procs";
  const pid_t parent = ::getpid();
  const pid_t child = ::fork();
  if (child < 0) return io_error("fork", errno);
  if (child == 0) become_command(arguments.data(), procs.c_str(), account, parent);
  sigaddset(&signals, SIGCHLD);
  int status = 0;
  while (::waitpid(child, &status, WNOHANG) == 0) {
    siginfo_t received{};
    const int number = ::sigwaitinfo(&signals, &received);
    // The terminal signals the command itself, but reports a hangup only to the session's leader.
    if (number > 0 && number != SIGCHLD && (received.si_code != SI_KERNEL || number == SIGHUP))
      ::kill(child, number);
  }
  return shell_status(status);
}

}  // namespace mesh::cli
