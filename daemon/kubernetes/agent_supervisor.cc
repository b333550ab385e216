#include "daemon/kubernetes/agent_supervisor.h"

#include <fcntl.h>
#include <grp.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>

#include "agent/identity/node_files.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "daemon/process/reexec.h"
#include "daemon/replace/protocol.h"
#include "model/identity/join_ticket.h"
#include "net/loop/loop.h"

namespace mesh::kubernetes {
namespace {

constexpr int kExitRemoved = 4;
constexpr int kExitCannotStart = 127;
constexpr Duration kPredecessorCheckInterval = milliseconds(200);

// Runs after a fork of a threaded process, so it must not allocate or lock.
[[noreturn]] void exec_child(char* const* arguments, char* const* environment, uid_t user, int predecessor) {
  const int copy = predecessor < 0 ? -1 : fcntl(predecessor, F_DUPFD_CLOEXEC, daemon::kLogDescriptor + 1);
  const bool connected = predecessor < 0 || (dup2(copy, daemon::kPredecessorDescriptor) >= 0 &&
                                             dup2(STDERR_FILENO, daemon::kLogDescriptor) >= 0);
  if (connected && setpgid(0, 0) == 0 &&
      (user == 0 || (setgroups(0, nullptr) == 0 && setgid(user) == 0 && setuid(user) == 0)) &&
      prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0)
    execve(arguments[0], arguments, environment);
  _exit(kExitCannotStart);
}

bool belongs_to_root(const std::string& path) {
  struct stat status{};
  return lstat(path.c_str(), &status) == 0 && status.st_uid == 0;
}

}  // namespace

Result<pid_t> spawn_as(uid_t user, std::vector<std::string> arguments, int channel,
                       std::vector<std::string> variables) {
  for (char** entry = environ; *entry != nullptr; ++entry) variables.emplace_back(*entry);
  const std::vector<char*> words = daemon::null_terminated(arguments);
  const std::vector<char*> environment = daemon::null_terminated(variables);
  const pid_t child = fork();
  if (child < 0) return io_error("fork", errno);
  if (child == 0) exec_child(words.data(), environment.data(), user, channel);
  setpgid(child, child);  // the group must exist before it gets a signal
  return child;
}

bool has_children(pid_t group) {
  siginfo_t child{};
  return waitid(P_PGID, static_cast<id_t>(group), &child, WEXITED | WNOHANG | WNOWAIT) == 0;
}

AgentSupervisor::AgentSupervisor(net::Loop& loop, Options options, UniqueFunction<void()> on_idle)
    : loop_(loop),
      options_(std::move(options)),
      on_idle_(std::move(on_idle)),
      child_signal_(loop, SIGCHLD, [this] { reap(); }) {
  prctl(PR_SET_CHILD_SUBREAPER, 1);
}

void AgentSupervisor::resume() {
  enabled_ = true;
  retry_at_ = {};
  if (is_idle()) return start_timer_.start_after({});
  // The agent is draining for a successor that has gone. The node must not wait minutes for another one.
  if (step_ == Step::Agent && !connect_to_agent().ok()) kill(-group_, SIGKILL);
}

void AgentSupervisor::pause() {
  enabled_ = false;
  start_timer_.stop();
}

void AgentSupervisor::terminate() {
  pause();
  if (!is_idle()) kill(-group_, SIGTERM);
}

AgentSupervisor::Step AgentSupervisor::next_step() const {
  const agent::NodeFiles files(options_.data_dir);
  const auto record = files.read_record();
  const auto text = read_file(options_.secrets_dir + "/join-token", ByteCount{2 * model::kJoinTicketTextMax});
  const auto ticket = text.ok() ? model::JoinTicket::parse(*text) : text.error();
  if (record.ok() && (was_removed_ || (ticket.ok() && ticket->cluster_id != record->cluster_id)))
    return Step::Reset;
  const auto state = files.state();
  // Repeating the join completes one that was interrupted before it gave the directory to the agent.
  const bool unfinished =
      step_ == Step::Agent && exit_status_ != 0 && options_.user != 0 && belongs_to_root(options_.data_dir);
  return unfinished || (state.ok() && *state != agent::JoinState::Joined) ? Step::Join : Step::Agent;
}

void AgentSupervisor::start() {
  // A failed replacement is repeated slowly, but the node must not wait once the old agent has exited.
  if (loop_.now() < retry_at_ && connect_to_agent().ok())
    return start_timer_.start_after(kPredecessorCheckInterval);
  retry_at_ = {};
  step_ = next_step();
  started_at_ = loop_.now();
  const Status started = start_step();
  if (started.ok()) return;
  LOG_ERROR("cannot start the agent; retrying", {"error", started.error()});
  start_timer_.start_after(retry_.next());
}

Status AgentSupervisor::start_step() {
  if (step_ == Step::Agent) return start_agent();
  // As root, this would write through a link that the agent has put in place of its lock file.
  if (step_ == Step::Reset) return spawn({"reset"}, belongs_to_root(options_.data_dir) ? 0 : options_.user);
  return spawn({"join", "--token-file", options_.secrets_dir + "/join-token", "--jwt-file",
                options_.secrets_dir + "/node-jwt"},
               0);
}

Result<std::unique_ptr<net::PacketSocket>> AgentSupervisor::connect_to_agent() const {
  return net::PacketSocket::connect(fmt::format("{}/{}", options_.run_dir, model::kMainSocketName));
}

Status AgentSupervisor::start_agent() {
  auto predecessor = connect_to_agent();
  if (!predecessor.ok()) {
    MESH_TRY_STATUS(spawn({"agent"}, options_.user));
    report_ready();
    return {};
  }
  std::array<int, 2> ends{};
  if (::socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends.data()) != 0)
    return io_error("socketpair", errno);
  const UniqueFd old_end(ends[0]);
  const UniqueFd new_end(ends[1]);
  replacement_ = std::move(*predecessor);
  MESH_TRY_STATUS(replacement_->watch(loop_, [this] { on_replacement_result(); }));
  MESH_TRY_STATUS(
      replacement_->send(encode(model::restart_message(model::RestartKind::Restart)), old_end.get()));
  return spawn({"agent"}, options_.user, new_end.get());
}

Status AgentSupervisor::spawn(std::vector<std::string> arguments, uid_t user, int predecessor) {
  arguments.insert(arguments.begin(), options_.program);
  arguments.insert(arguments.end(), options_.config_flags.begin(), options_.config_flags.end());
  std::vector<std::string> variables;
  if (predecessor >= 0) variables.push_back(fmt::format("{}=1", daemon::kSuccessorVariable));
  MESH_TRY(child, spawn_as(user, std::move(arguments), predecessor, std::move(variables)));
  group_ = child;
  return {};
}

void AgentSupervisor::on_replacement_result() {
  const auto packet = replacement_->receive();
  if (packet.ok() && !packet->has_value()) return;
  const auto result = packet.ok() ? decode<model::RestartMessage>((*packet)->bytes) : packet.error();
  replacement_.reset();
  // If the old agent has died instead of responding, the new one either serves or exits.
  if (!result.ok() || result->kind != model::RestartKind::Failed) return report_ready();
  LOG_ERROR("cannot replace the running agent", {"why", result->reason});
  retry_at_ = loop_.now() + replacement_retry_.next();
  retry_.reset();
  if (!is_idle()) kill(-group_, SIGKILL);
}

void AgentSupervisor::report_ready() const {
  if (symlink((options_.run_dir + "/agent.sock").c_str(), options_.ready_link.c_str()) != 0 &&
      errno != EEXIST)
    LOG_ERROR("cannot create the link for the readiness probe",
              {"error", io_error(options_.ready_link, errno)});
}

void AgentSupervisor::reap() {
  for (siginfo_t child{}; waitid(P_ALL, 0, &child, WEXITED | WNOHANG | WNOWAIT) == 0 && child.si_pid != 0;
       child = {}) {
    const bool killed = child.si_code != CLD_EXITED;
    if (!is_idle() && getpgid(child.si_pid) == group_)
      exit_status_ = child.si_status + (killed ? 128 : 0);
    else if (child.si_status != 0)
      LOG_WARN("a child process has exited", {"pid", child.si_pid},
               {"why", fmt::format("it {} {}", killed ? "was killed by signal" : "exited with status",
                                   child.si_status)});
    waitpid(child.si_pid, nullptr, 0);
  }
  if (is_idle() || has_children(group_)) return;
  group_ = 0;
  if (step_ == Step::Agent) was_removed_ = exit_status_ == kExitRemoved;
  if (step_ == Step::Reset && exit_status_ == 0) was_removed_ = false;
  if (loop_.now() - started_at_ > kAgentRestartMax) retry_.reset();
  if (enabled_) {
    const bool proceeds = step_ != Step::Agent && exit_status_ == 0;
    if (!proceeds) LOG_WARN("meshd has exited; starting it again", {"status", exit_status_});
    start_timer_.start_after(proceeds ? Duration{} : retry_.next());
  }
  on_idle_();
}

}  // namespace mesh::kubernetes
