#include "agent/checks/docker_run.h"

#include <charconv>

#include "net/loop/loop.h"

namespace mesh::agent {
namespace {

constexpr const char* kContainerShell = "/bin/sh";
constexpr std::string_view kPidMarker = "meshd-check-pid=";

// Removes the marker lines from the output. Returns 0 if there are none.
pid_t take_container_pid(std::string& output) {
  pid_t process = 0;
  for (std::size_t at = output.find(kPidMarker); at != std::string::npos; at = output.find(kPidMarker, at)) {
    if (process == 0)
      std::from_chars(output.data() + at + kPidMarker.size(), output.data() + output.size(), process);
    output.erase(at, std::min(output.find('\n', at), output.size()) + 1 - at);
  }
  return process;
}

}  // namespace

DockerRun::DockerRun(net::Loop& loop, model::CheckDefinition check, MonoTime deadline, Killed& killed,
                     OnDone on_done)
    : loop_(loop),
      check_(std::move(check)),
      deadline_(deadline),
      killed_(killed),
      on_done_(std::move(on_done)) {
  // On both streams, because Docker may deliver either one first and the output is truncated.
  std::vector<std::string> command{kContainerShell, "-c",
                                   fmt::format(R"(echo {0}$$; echo {0}$$ >&2; exec "$@")", kPidMarker), "sh"};
  command.insert(command.end(), check_.args.begin(), check_.args.end());
  exec(first_, std::move(command), deadline_, [this](CheckResult result) { on_result(std::move(result)); });
}

void DockerRun::exec(std::optional<ProgramRun>& run, std::vector<std::string> command, MonoTime deadline,
                     OnDone on_done) {
  model::CheckDefinition script;
  script.args = std::move(command);
  script.args.insert(script.args.begin(), {"docker", "exec", "--", check_.container});
  run.emplace(loop_, script, deadline, killed_, Status(), std::move(on_done));
}

void DockerRun::on_result(CheckResult result) {
  const pid_t process = take_container_pid(result.output);
  if (process > 1 && !first_->exited()) return kill_command(process, std::move(result));
  if (process == 0 && result.status != model::CheckStatus::Passing) {
    if (first_->exited() && result.output.find(kContainerShell) != std::string::npos)
      return run_without_shell();
    result.status = model::CheckStatus::Critical;
  }
  on_done_(std::move(result));
}

// The first attempt has just reached the container, so exit status 1 is the command's unless the daemon
// reports an error.
void DockerRun::run_without_shell() {
  exec(second_, check_.args, deadline_, [this](CheckResult result) {
    if (!second_->exited())
      result.output.insert(0, "the container has no /bin/sh, so the command may still be running in it; ");
    else if (result.status == model::CheckStatus::Warning &&
             result.output.starts_with("Error response from daemon:"))
      result.status = model::CheckStatus::Critical;
    on_done_(std::move(result));
  });
}

// The runtime normally makes the command a process group leader, so this also kills its children.
void DockerRun::kill_command(pid_t process, CheckResult result) {
  const std::string script = fmt::format("kill -9 -{0} || kill -9 {0} || ! test -e /proc/{0}", process);
  exec(second_, {kContainerShell, "-c", script}, loop_.now() + kDockerKillTimeout,
       [this, report = std::move(result)](const CheckResult& outcome) mutable {
         if (outcome.status != model::CheckStatus::Passing)
           report.output.insert(0, "the command may still be running in the container; ");
         on_done_(std::move(report));
       });
}

std::unique_ptr<CheckRun> start_script(net::Loop& loop, const model::CheckDefinition& check,
                                       MonoTime deadline, Killed& killed, const Status& allowed,
                                       CheckRun::OnDone on_done) {
  if (allowed.ok() && model::check_type(check) == "docker")
    return std::make_unique<DockerRun>(loop, check, deadline, killed, std::move(on_done));
  return std::make_unique<ProgramRun>(loop, check, deadline, killed, allowed, std::move(on_done));
}

}  // namespace mesh::agent
