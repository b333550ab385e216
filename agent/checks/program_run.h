// Checks that run a program, as the user of this process, in a process group of its own, which is killed when the run ends. Its output and errors
// are the check's output.
//
//   script       exit status 0 is passing, 1 warning, anything else critical, as is no end by the deadline
//   os_service   `systemctl is-active`: passing or critical
#pragma once

#include <sys/types.h>

#include <memory>
#include <string>
#include <vector>

#include "agent/checks/run.h"
#include "base/os/fd.h"
#include "net/loop/readable.h"
#include "net/loop/timer.h"

namespace mesh::agent {

// Processes that were killed, and may take their time to end: nobody waits for them.
class Killed {
 public:
  ~Killed() { reap(); }
  void add(pid_t process) { processes_.push_back(process); }
  void reap();

 private:
  std::vector<pid_t> processes_;
};

class ProgramRun final : public CheckRun {
 public:
  // `killed` outlives the run. `allowed`: else its error is the result.
  ProgramRun(net::Loop& loop, const model::CheckDefinition& check, MonoTime deadline, Killed& killed, const Status& allowed, OnDone on_done);
  ~ProgramRun() override { end_group(); }

  // False if the process timed out, was killed or did not start.
  [[nodiscard]] bool exited() const { return exited_; }

 private:
  [[nodiscard]] Status start(net::Loop& loop, const std::vector<std::string>& words);
  void read_output();
  void ended();
  void finish(model::CheckStatus status, std::string_view last_words);
  void end_group();

  Killed& killed_;
  const std::string_view type_;
  OnDone on_done_;
  std::string output_;
  std::string failure_ = "the script timed out and was killed";  // for the timer
  pid_t process_ = -1;
  bool exited_ = false;
  UniqueFd pipe_, process_descriptor_;
  std::unique_ptr<net::Readable> has_output_, has_ended_;
  net::Timer timer_;
};

}  // namespace mesh::agent
