#include "agent/checks/program_run.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>

#include "base/os/file.h"
#include "base/os/spawn.h"
#include "base/os/uninitialized.h"

namespace mesh::agent {
namespace {

std::vector<std::string> words_of(const model::CheckDefinition& check) {
  if (!check.os_service.empty()) return {"systemctl", "is-active", "--", check.os_service};
  return check.args;
}

}  // namespace

void Killed::reap() {
  std::erase_if(processes_, [](pid_t process) { return waitpid(process, nullptr, WNOHANG) != 0; });
}

ProgramRun::ProgramRun(net::Loop& loop, const model::CheckDefinition& check, MonoTime deadline, Killed& killed, const Status& allowed, OnDone on_done)
    : killed_(killed), type_(model::check_type(check)), on_done_(std::move(on_done)), timer_(loop, [this] { finish(model::CheckStatus::Critical, failure_); }) {
  const Status started = allowed.ok() ? start(loop, words_of(check)) : allowed;
  if (!started.ok()) failure_ = started.error().message;
  started.ok() ? timer_.start_at(deadline) : timer_.start_after({});
}

Status ProgramRun::start(net::Loop& loop, const std::vector<std::string>& words) {
  std::array<int, 2> ends{};
  if (pipe2(ends.data(), O_CLOEXEC) != 0) return io_error("while creating a pipe", errno);
  pipe_ = UniqueFd(ends[0]);
  const UniqueFd theirs(ends[1]);
  fcntl(pipe_.get(), F_SETFL, O_NONBLOCK);
  const Result<pid_t> process = spawn(words, {.output = theirs.get(), .environment = environment_without_systemd().data()});
  if (!process.ok()) return process.error().code == Code::NotFound ? error(Code::NotFound, "command '{}' was not found, or the unit's sandbox hides it", words.front()) : process.error();
  process_ = *process;
  process_descriptor_ = UniqueFd(static_cast<int>(syscall(SYS_pidfd_open, process_, 0)));
  if (!process_descriptor_) return io_error("while watching the script's process", errno);
  MESH_TRY(has_output, net::Readable::watch(loop, pipe_.get(), [this] { read_output(); }));
  has_output_ = std::move(has_output);
  MESH_TRY(has_ended, net::Readable::watch(loop, process_descriptor_.get(), [this] { ended(); }));
  has_ended_ = std::move(has_ended);
  return {};
}

// One read a turn, however much it writes.
void ProgramRun::read_output() {
  MESH_UNINITIALIZED std::array<char, 64 * 1024> buffer;  // what a pipe holds
  const ssize_t size = read(pipe_.get(), buffer.data(), buffer.size());
  if (size > 0) output_.append(buffer.data(), std::min(static_cast<std::size_t>(size), model::kCheckOutputMax - output_.size()));
  else if (size == 0 || errno != EAGAIN) has_output_.reset();
}

// It is not reaped yet, so the number of its group is nobody else's when that is killed.
void ProgramRun::ended() {
  siginfo_t how{};
  if (waitid(P_PID, static_cast<id_t>(process_), &how, WEXITED | WNOHANG | WNOWAIT) == 0 && how.si_pid == 0) return;
  read_output();
  if (how.si_code != CLD_EXITED) return finish(model::CheckStatus::Critical, fmt::format("the script was killed by signal {}", how.si_status));
  exited_ = true;
  const bool warns = how.si_status == 1 && type_ != "os_service";
  finish(how.si_status == 0 ? model::CheckStatus::Passing : warns ? model::CheckStatus::Warning : model::CheckStatus::Critical, {});
}

void ProgramRun::finish(model::CheckStatus status, std::string_view last_words) {
  timer_.stop();
  end_group();
  on_done_({status, last_words.empty() ? std::move(output_) : fmt::format("{}{}{}", last_words, output_.empty() ? "" : ": ", output_)});
}

void ProgramRun::end_group() {
  has_output_.reset();
  has_ended_.reset();
  if (process_ < 0) return;
  kill(-process_, SIGKILL);
  killed_.add(std::exchange(process_, -1));
  killed_.reap();
}

}  // namespace mesh::agent
