// A script check that runs inside a container, through `docker exec`.
//
// Docker cannot stop a command that it has started, and reports its own failures with exit status 1, which a
// check uses for a warning. A shell in the container therefore prints its process ID before it executes the
// command. That shows that the command has started, and lets a second `docker exec` kill it after a timeout.
// In an image without /bin/sh, the command runs directly and cannot be killed.
#pragma once

#include <memory>
#include <optional>

#include "agent/checks/program_run.h"

namespace mesh::agent {

inline constexpr Duration kDockerKillTimeout =
    seconds(3);  // the result can be this much later than the deadline

class DockerRun final : public CheckRun {
 public:
  // `killed` outlives the run.
  DockerRun(net::Loop& loop, model::CheckDefinition check, MonoTime deadline, Killed& killed, OnDone on_done);

 private:
  void exec(std::optional<ProgramRun>& run, std::vector<std::string> command, MonoTime deadline,
            OnDone on_done);
  void on_result(CheckResult result);
  void run_without_shell();
  void kill_command(pid_t process, CheckResult result);

  net::Loop& loop_;
  const model::CheckDefinition check_;
  const MonoTime deadline_;
  Killed& killed_;
  OnDone on_done_;
  std::optional<ProgramRun> first_;
  std::optional<ProgramRun> second_;  // the kill, or the run without a shell
};

// Starts a DockerRun or a ProgramRun. If `allowed` is an error, that is the result.
[[nodiscard]] std::unique_ptr<CheckRun> start_script(net::Loop& loop, const model::CheckDefinition& check,
                                                     MonoTime deadline, Killed& killed, const Status& allowed,
                                                     CheckRun::OnDone on_done);

}  // namespace mesh::agent
