// One attempt to replace this process. See README.md for the steps. Main thread.
//
// Only prepare() uses the agent loop. The later steps run on a separate loop, so that callbacks which were
// queued for the stopped agent never run.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "daemon/data_plane.h"
#include "daemon/process/process.h"
#include "daemon/replace/drainer.h"
#include "daemon/replace/main_socket.h"
#include "daemon/replace/standby.h"
#include "daemon/replace/successor.h"

namespace mesh::daemon {

class Handover {
 public:
  // `client` gets the result.
  Handover(Process& process, std::unique_ptr<net::Loop> drain_loop,
           std::unique_ptr<net::PacketSocket> client);
  ~Handover();
  Handover(const Handover&) = delete;
  Handover& operator=(const Handover&) = delete;

  // Launches the successor and calls `done`, possibly before returning. If prepared(), the caller must then
  // stop the agent loop. Otherwise `done` may destroy this object.
  // If `started` is valid, it leads to a successor that runs already, possibly in another PID namespace.
  void prepare(const model::Config& config, bool has_catalog, UniqueFd started, UniqueFunction<void()> done);
  [[nodiscard]] bool prepared() const { return prepared_; }

  // The parts of the process that outlive the agent.
  struct Remains {
    model::Config config;          // in effect
    model::Config startup_config;  // with this host's name and addresses filled in
    PolicyState policy;
    std::unique_ptr<DataPlane> data_plane;
    std::unique_ptr<MainSocket> main_socket;
  };
  // REQUIRES prepared(), and that the agent has not been stopped yet.
  void keep(Remains remains, const ApiLoop::DnsState& dns);
  // Starts the successor, then drains. REQUIRES keep(), and that the data directory has been released.
  [[nodiscard]] Status run();

 private:
  void launch(net::Loop& loop, Successor::Binary binary, Successor::OnResponse on_prepared);
  void request_prepare(net::Loop& loop, Successor::OnResponse on_prepared);
  void load();
  [[nodiscard]] Status check_policy_cached() const;
  [[nodiscard]] std::vector<UniqueFd> socket_copies() const;
  void start_standby_gossip();
  void start();
  void roll_back(const Error& reason);
  void commit(const model::RestartMessage& serving);
  void report(const model::DaemonProcesses& processes);
  void report_failure(const std::string& reason);
  void terminate();
  void feed_watchdog();

  Process& process_;
  const std::unique_ptr<net::Loop> drain_loop_;
  net::Loop& loop_ = *drain_loop_;
  std::vector<std::unique_ptr<net::SignalWatcher>> signals_;
  net::Timer watchdog_;
  std::unique_ptr<net::PacketSocket> client_;  // null: it has its response
  PredecessorInfo info_;
  std::unique_ptr<Successor> successor_;
  std::vector<UniqueFd> sockets_;  // copies of all listening sockets, until the commit
  Remains remains_;
  std::optional<StandbyDns> standby_dns_;
  std::optional<StandbyGossip> standby_gossip_;
  std::unique_ptr<DrainPolicy> policy_;
  std::unique_ptr<Drainer> drainer_;
  std::optional<Error> rollback_reason_;
  Status result_;
  bool prepared_ = false;
  bool successor_reads_policy_log_ = false;
  bool reload_requested_ = false;
};

}  // namespace mesh::daemon
