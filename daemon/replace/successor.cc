#include "daemon/replace/successor.h"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <utility>

#include "base/text/time_text.h"
#include "base/thread_sanitizer.h"
#include "daemon/process/memory_file.h"
#include "daemon/process/reexec.h"

namespace mesh::daemon {
namespace {

constexpr int kSignalExitBase = 128;  // the monitor reports a signal as shells do
constexpr int kCannotExecute = 127;
constexpr int kKillSuccessor = SIGUSR1;  // to the monitor

struct ExecPlan {
  const char* file;
  std::vector<char*> arguments;
  std::vector<char*> environment;
  std::array<int, 3> descriptors;  // become standard error, kPredecessorDescriptor and kLogDescriptor
};

// The next three functions run after a fork of a threaded process, so they must not allocate or lock.

[[noreturn]] void exit_with_errno(const char* file) {
  for (const char* part : {"cannot execute ", file, ": ", strerrordesc_np(errno)})
    if (::write(STDERR_FILENO, part, std::strlen(part)) < 0) break;
  _exit(kCannotExecute);
}

[[noreturn]] void exec_successor(const ExecPlan& plan) {
  // An inherited handler would run between here and exec.
  for (int number = 1; number < NSIG; ++number)
    if (::signal(number, SIG_DFL) == SIG_IGN) (void)::signal(number, SIG_IGN);
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, nullptr);
  execvpe(plan.file, plan.arguments.data(), plan.environment.data());
  exit_with_errno(plan.file);
}

// The monitor holds the successor's end of the socket too, so that end closes only when both have exited.
[[noreturn]] void run_monitor(ExecPlan& plan) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  for (int& descriptor : plan.descriptors) descriptor = fcntl(descriptor, F_DUPFD, kLogDescriptor + 1);
  int target = STDERR_FILENO;
  for (const int descriptor : plan.descriptors)
    if (dup2(descriptor, target++) < 0) exit_with_errno(plan.file);
  closefrom(target);
  const pid_t child = _Fork();
  if (child < 0) exit_with_errno(plan.file);
  if (child == 0) exec_successor(plan);
  sigset_t awaited;
  sigemptyset(&awaited);
  sigaddset(&awaited, SIGCHLD);
  sigaddset(&awaited, kKillSuccessor);
  int status = 0;
  while (waitpid(child, &status, WNOHANG) == 0)
    if (sigwaitinfo(&awaited, nullptr) == kKillSuccessor) kill(child, SIGKILL);
  _exit(WIFSIGNALED(status) ? kSignalExitBase + WTERMSIG(status) : WEXITSTATUS(status));
}

}  // namespace

Result<std::unique_ptr<Successor>> Successor::launch(Binary binary, std::vector<std::string> variables) {
  MESH_TRY(words, own_command_line());
  variables.push_back(fmt::format("{}=1", kSuccessorVariable));
  for (char** entry = environ; *entry != nullptr; ++entry) variables.emplace_back(*entry);
  MESH_TRY(output, write_memory_file({}));
  std::array<int, 2> ends{};
  if (::socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends.data()) != 0)
    return io_error("socketpair", errno);
  UniqueFd ours(ends[0]);
  const UniqueFd theirs(ends[1]);
  ExecPlan plan{binary == Binary::Running ? "/proc/self/exe" : words.front().c_str(),
                null_terminated(words),
                null_terminated(variables),
                {output.get(), theirs.get(), STDERR_FILENO}};
  sigset_t all;
  sigset_t before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  // ThreadSanitizer does not notice _Fork(), so the child could inherit one of its locks.
  const pid_t monitor = MESH_THREAD_SANITIZER ? fork() : _Fork();
  if (monitor == 0) run_monitor(plan);
  const int failure = errno;
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  if (monitor < 0) return io_error("fork", failure);
  return std::make_unique<Successor>(monitor, std::move(ours), std::move(output));
}

Successor::Successor(pid_t monitor, UniqueFd socket, UniqueFd output)
    : monitor_(monitor), socket_(std::move(socket)), output_(std::move(output)) {}

Successor::~Successor() { end_monitor(kKillSuccessor); }

void Successor::request(net::Loop& loop, model::RestartKind kind, const Result<UniqueFd>& attachment,
                        OnResponse on_response) {
  on_response_ = std::move(on_response);
  const Status begun =
      attachment.ok() ? socket_.watch(loop, [this] { on_readable(); }) : Status(attachment.error());
  // If the process has already exited, on_readable() finds out why.
  if (begun.ok()) (void)socket_.send(encode(model::restart_message(kind)), attachment->get());
  const Error failure = begun.ok() ? error(Code::Timeout, "it was not ready within {}",
                                           format_duration(model::kSuccessorStepTimeout))
                                   : begun.error();
  timeout_ = std::make_unique<net::Timer>(loop, [this, failure] { respond(failure); });
  timeout_->start_after(begun.ok() ? model::kSuccessorStepTimeout : Duration{});
}

void Successor::on_readable() {
  if (!on_response_) return;
  auto received = receive_restart_packet(socket_);
  if (!received.ok()) return respond(exit_reason());
  if (auto& packet = *received) respond(std::move(packet->message));
}

void Successor::respond(Result<model::RestartMessage> response) {
  timeout_->stop();
  std::exchange(on_response_, nullptr)(std::move(response));
}

Error Successor::exit_reason() {
  if (!was_launched()) return error(Code::Precondition, "it exited; see its log");
  constexpr std::string_view kErrorPrefix = "\nmeshd: ";
  const int status = end_monitor(kKillSuccessor);
  const auto output = read_memory_file(output_.get());
  std::string text = "\n" + (output.ok() ? *output : Bytes());
  const std::size_t found = text.find(kErrorPrefix);  // log lines may precede it
  text.erase(0, found == std::string::npos ? 1 : found + kErrorPrefix.size());
  while (text.ends_with('\n')) text.pop_back();
  if (!text.empty()) return error(Code::Precondition, "{}", text);
  if (status > kSignalExitBase)
    return error(Code::Precondition, "it was killed by signal {}", status - kSignalExitBase);
  return error(Code::Precondition, "it exited with status {}", status);
}

void Successor::disown() { end_monitor(SIGKILL); }

void Successor::commit() { (void)socket_.send(encode(model::restart_message(model::RestartKind::Commit))); }

// Returns the monitor's exit status.
int Successor::end_monitor(int signal) {
  const pid_t monitor = std::exchange(monitor_, 0);
  if (monitor == 0) return 0;
  kill(monitor, signal);
  int status = 0;
  while (waitpid(monitor, &status, 0) < 0 && errno == EINTR) {
  }
  return WEXITSTATUS(status);
}

}  // namespace mesh::daemon
