// Joins the node to the mesh and keeps its unprivileged agent running, as systemd does on other hosts. If an
// agent of the DaemonSet's previous pod is running, the new one replaces it gracefully. Main thread.
#pragma once

#include <sys/types.h>

#include <memory>
#include <string>
#include <vector>

#include "base/backoff.h"
#include "model/config/config.h"
#include "net/loop/signal.h"
#include "net/loop/timer.h"
#include "net/socket/packet_socket.h"

namespace mesh::kubernetes {

inline constexpr Duration kAgentRestartMax = seconds(30);

// Starts a program in a new process group, without capabilities unless `user` is root. It receives the socket
// `channel`, unless that is negative, as kPredecessorDescriptor. `variables` extend the environment.
[[nodiscard]] Result<pid_t> spawn_as(uid_t user, std::vector<std::string> arguments, int channel,
                                     std::vector<std::string> variables = {});
// Whether the process group has a child of this process that has not been reaped.
[[nodiscard]] bool has_children(pid_t group);

class AgentSupervisor {
 public:
  struct Options {
    std::string program;
    std::vector<std::string> config_flags;
    std::string data_dir;
    std::string run_dir;
    std::string secrets_dir;
    std::string ready_link;  // leads to the agent's socket once this pod's agent owns it
    uid_t user = 0;          // also the group
  };

  // `on_idle` runs whenever the last child in the agent's process group has exited. Reaps all other children
  // too.
  AgentSupervisor(net::Loop& loop, Options options, UniqueFunction<void()> on_idle);

  // Starts an agent unless one of the children serves, and again whenever all have exited.
  void resume();
  // Leaves the children running, and starts no others.
  void pause();
  // Pauses, and makes the children drain and exit.
  void terminate();
  [[nodiscard]] bool is_idle() const { return group_ == 0; }

 private:
  enum class Step : std::uint8_t { Reset, Join, Agent };

  void start();
  [[nodiscard]] Step next_step() const;
  [[nodiscard]] Status start_step();
  [[nodiscard]] Result<std::unique_ptr<net::PacketSocket>> connect_to_agent() const;
  [[nodiscard]] Status start_agent();
  [[nodiscard]] Status spawn(std::vector<std::string> arguments, uid_t user, int predecessor = -1);
  void on_replacement_result();
  void report_ready() const;
  void reap();

  net::Loop& loop_;
  Options options_;
  UniqueFunction<void()> on_idle_;
  bool enabled_ = false;
  bool was_removed_ = false;  // from the mesh
  Step step_ = Step::Agent;
  pid_t group_ = 0;      // of the children, including any successor that an agent launches
  int exit_status_ = 0;  // of the last one
  MonoTime started_at_{};
  Backoff retry_{milliseconds(100), kAgentRestartMax};
  Backoff replacement_retry_{seconds(1), kAgentRestartMax};
  MonoTime retry_at_{};  // of a replacement
  std::unique_ptr<net::PacketSocket> replacement_;
  net::Timer start_timer_{loop_, [this] { start(); }};
  net::SignalWatcher child_signal_;
};

}  // namespace mesh::kubernetes
