#include "cli/program.h"

#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <span>

#include "base/os/fd.h"
#include "cli/child.h"
#include "cli/invocation.h"

extern char** environ;

namespace mesh::cli {
namespace {

// From this program's folder.
constexpr std::string_view kDaemonPlaces[] = {"../sbin/meshd", "meshd", "../daemon/meshd"};
constexpr std::string_view kSteerPlaces[] = {"../sbin/meshd-steer", "meshd-steer", "../daemon/steer/meshd-steer"};
constexpr std::string_view kIdlePlaces[] = {"../libexec/meshd/meshd-idle", "meshd-idle"};

// Requests the error code in failure_line(). Not named MESHD_*, because daemons reject unknown settings.
constexpr const char* kErrorCodeVariable = "MESHCTL_ERROR_CODE";

std::string code_suffix(Code code) { return fmt::format(" [code: {}]", code_name(code)); }

struct Pipe {
  UniqueFd read;
  UniqueFd write;
};

Result<Pipe> make_pipe() {
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return io_error("while creating a pipe", errno);
  return Pipe{UniqueFd(ends[0]), UniqueFd(ends[1])};
}

Result<pid_t> spawn_piped(const std::string& path, const std::vector<std::string>& words, int out, int err) {
  std::vector<char*> arguments{const_cast<char*>(path.c_str())};
  for (const std::string& word : words) arguments.push_back(const_cast<char*>(word.c_str()));
  arguments.push_back(nullptr);
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, out, STDOUT_FILENO);
  posix_spawn_file_actions_adddup2(&actions, err, STDERR_FILENO);
  pid_t pid = -1;
  const int fault = posix_spawn(&pid, path.c_str(), &actions, nullptr, arguments.data(), environ);
  posix_spawn_file_actions_destroy(&actions);
  if (fault == ENOENT) return error(Code::NotFound, "executable {} not found", path);
  if (fault != 0) return io_error(fmt::format("while starting {}", path), fault);
  return pid;
}

// Reads what is there; false at the end.
bool take(int descriptor, std::string& into) {
  char buffer[4096];
  const ssize_t size = read(descriptor, buffer, sizeof buffer);
  if (size < 0) return errno == EINTR;
  if (size > 0 && into.size() < kProgramOutputMax) into.append(buffer, static_cast<std::size_t>(size));
  return size > 0;
}

// Shows each whole line but the last one, which is what became of it all.
class Relay {
 public:
  void show(std::string_view text) {
    for (std::size_t end = text.find('\n', from_); end != std::string_view::npos && end + 1 < text.size(); end = text.find('\n', from_)) {
      std::fwrite(text.data() + from_, 1, end + 1 - from_, stderr);
      from_ = end + 1;
    }
  }
  [[nodiscard]] std::string_view rest(std::string_view text) const { return text.substr(from_); }

 private:
  std::size_t from_ = 0;
};

void collect(const Pipe& out, const Pipe& err, ProgramOutput& output, Relay* relay) {
  pollfd waiting[] = {{out.read.get(), POLLIN, 0}, {err.read.get(), POLLIN, 0}};
  std::string* into[] = {&output.out, &output.err};
  while (waiting[0].fd >= 0 || waiting[1].fd >= 0) {
    if (poll(waiting, 2, -1) < 0 && errno != EINTR) return;
    for (int i = 0; i < 2; ++i)
      if (waiting[i].revents != 0 && !take(waiting[i].fd, *into[i])) waiting[i].fd = -1;
    if (relay != nullptr) relay->show(output.err);
  }
}

int wait_for(pid_t pid) {
  int status = 0;
  while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {}
  return shell_status(status);
}

// Parses the last failure_line() in `err`. After a crash, or from an older release, there is no code.
Error parse_failure(std::string_view program, std::string_view err, int exit_status) {
  const std::string prefix = fmt::format("{}: ", program);
  if (const auto at = err.rfind(prefix); at != std::string_view::npos) err.remove_prefix(at + prefix.size());
  while (err.ends_with('\n')) err.remove_suffix(1);
  for (auto number = static_cast<int>(Code::Invalid); number <= static_cast<int>(Code::Internal); ++number) {
    const auto code = static_cast<Code>(number);
    if (const std::string suffix = code_suffix(code); err.ends_with(suffix))
      return error(code, "{}", err.substr(0, err.size() - suffix.size()));
  }
  const Code fallback = exit_status == 2 ? Code::Invalid : Code::Internal;
  if (err.empty()) return error(fallback, "{} exited with status {} and no error message", program, exit_status);
  return error(fallback, "{}", err);
}

Result<ProgramOutput> run(const std::string& path, const std::vector<std::string>& words, Relay* relay) {
  MESH_TRY(out, make_pipe());
  MESH_TRY(err, make_pipe());
  MESH_TRY(pid, spawn_piped(path, words, out.write.get(), err.write.get()));
  out.write.reset();
  err.write.reset();
  ProgramOutput output;
  collect(out, err, output, relay);
  output.exit_status = wait_for(pid);
  return output;
}

Result<std::string> run_helper(Invocation& invocation, const std::string& path,
                               const std::vector<std::string>& words, Relay* relay) {
  if (setenv(kErrorCodeVariable, "1", 1) != 0) return io_error("while setting the environment", errno);
  auto output = run(path, words, relay);
  unsetenv(kErrorCodeVariable);
  if (!output.ok()) return output.error();
  const std::string err = relay == nullptr ? output->err : std::string(relay->rest(output->err));
  if (output->exit_status != 0) {
    invocation.set_failure_exit(output->exit_status == 2 ? Exit::Usage : Exit::Error);
    return parse_failure(path.substr(path.rfind('/') + 1), err, output->exit_status);
  }
  if (relay != nullptr) std::fputs(err.c_str(), stderr);
  return std::move(output->out);
}

Result<std::string> find_beside(std::string_view program, std::span<const std::string_view> places) {
  char own[4096];
  const ssize_t size = readlink("/proc/self/exe", own, sizeof own);
  if (size <= 0) return io_error("while locating this executable", errno);
  const std::string_view path(own, static_cast<std::size_t>(size));
  const std::string folder(path.substr(0, path.rfind('/')));
  for (const std::string_view place : places) {
    const std::string candidate = fmt::format("{}/{}", folder, place);
    if (access(candidate.c_str(), X_OK) == 0) return candidate;
  }
  return error(Code::NotFound, "{} is not installed alongside {}", program, path);
}

}  // namespace

Result<ProgramOutput> run_program(const std::string& path, const std::vector<std::string>& words) {
  MESH_TRY(output, run(path, words, nullptr));
  while (output.err.ends_with('\n')) output.err.pop_back();
  return output;
}

Result<std::string> find_daemon() { return find_beside("meshd", kDaemonPlaces); }

Result<std::string> find_idle_sidecar() { return find_beside("meshd-idle", kIdlePlaces); }

Result<std::string> run_daemon(Invocation& run, const std::vector<std::string>& words) {
  MESH_TRY(daemon, find_daemon());
  Relay relay;
  return run_helper(run, daemon, words, &relay);
}

Result<std::string> run_steer(Invocation& run, const std::vector<std::string>& words) {
  MESH_TRY(steer, find_beside("meshd-steer", kSteerPlaces));
  return run_helper(run, steer, words, nullptr);
}

std::string failure_line(std::string_view program, const Error& failure) {
  const bool with_code = std::getenv(kErrorCodeVariable) != nullptr;
  return fmt::format("{}: {}{}\n", program, failure.message, with_code ? code_suffix(failure.code) : "");
}

}  // namespace mesh::cli
