// One run of a whole mesh: servers and agents, made from one seed, driven through changes and faults, then healed. By then,
// in bounded time: each agent has a whole copy of the catalog, what runs on a host is what the catalog says of it, nobody
// writes any more, and one further service is known everywhere at once. What must hold all the time: mesh_checker.h, readers.h.
//
// Hosts are numbered: the servers, then the agents. One thread.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/telemetry/log.h"
#include "base/rng.h"
#include "tests/sim/event_queue.h"
#include "tests/sim/faults.h"
#include "tests/sim/mesh/mesh_agent.h"
#include "tests/sim/mesh/mesh_checker.h"
#include "tests/sim/mesh/mesh_profile.h"
#include "tests/sim/mesh/mesh_server.h"
#include "tests/sim/mesh/rpc_network.h"
#include "tests/sim/network.h"
#include "tests/sim/raft_checker.h"
#include "tests/sim/server.h"

namespace mesh::sim {

// What a run that held tells. Equal for equal seeds and binaries.
struct MeshReport {
  std::uint64_t seed = 0;
  Duration virtual_time{};
  std::uint64_t actions_total = 0;
  std::uint64_t agents = 0;
  std::uint64_t changes = 0;   // of the catalog
  std::uint64_t leaders = 0;
  Duration settled_after{};    // from the end of the faults
  Duration known_after{};      // a service that starts then, to all agents
  friend bool operator==(const MeshReport&, const MeshReport&) = default;
};

class MeshCluster final : public FaultTarget {
 public:
  explicit MeshCluster(std::uint64_t seed, const Cuts& cuts = {});
  ~MeshCluster() override;

  MeshReport run();

  [[nodiscard]] HostId servers() const override { return profile_.cluster.servers + profile_.agents; }
  [[nodiscard]] bool up(HostId host) const override;
  void crash(HostId host, bool power_lost) override;
  void start(HostId host) override;
  void pause(HostId host, Duration duration) override { process(host).pause(duration); }
  void end_pause(HostId host) override { process(host).end_pause(); }
  void jump_clock(HostId, Duration) override {}
  void fill_disk(HostId, bool) override {}  // raft_cluster.h has these
  void break_next_sync(HostId) override {}
  void rot(HostId) override {}
  void rot_truncation(HostId) override {}
  void change_members() override {}
  void change_member(HostId, const raft::MembershipChange&) override {}
  void restore_members() override {}
  [[nodiscard]] std::vector<raft::ServerId> voters(HostId) const override { return {}; }
  void transfer_leadership() override;
  void transfer(HostId, HostId) override {}
  [[nodiscard]] HostId likely_leader() const override;

 private:
  [[nodiscard]] bool is_server(HostId host) const { return host < profile_.cluster.servers; }
  [[nodiscard]] MeshAgent& agent(HostId host) { return *agents_[host - profile_.cluster.servers]; }
  [[nodiscard]] Process& process(HostId host) { return is_server(host) ? servers_[host]->process() : agent(host).process(); }
  [[nodiscard]] MeshAgent& draw_agent() { return *agents_[rng_.below(agents_.size())]; }

  void now_and_then(Duration mean, void (MeshCluster::*what)());
  void change() { draw_agent().change(); }
  void meddle();
  void break_connection() { rpc_.strike(); }
  void heal();

  [[nodiscard]] Duration await(const char* what, Duration at_most, std::string (MeshCluster::*lacks)() const);
  // Each empty if nothing lacks.
  [[nodiscard]] std::string unsettled() const;
  [[nodiscard]] std::string ignorant() const;
  void check_rest();

  std::uint64_t seed_;
  Rng rng_;
  MeshProfile profile_;
  EventQueue queue_;
  Network network_;
  RpcNetwork rpc_;
  RaftChecker raft_checker_;
  MeshChecker checker_;
  Hooks hooks_;
  std::vector<std::unique_ptr<Server>> servers_;
  std::vector<std::unique_ptr<MeshServer>> services_;  // of servers that are up
  std::vector<std::unique_ptr<MeshAgent>> agents_;
  FaultInjector faults_;
  bool stormy_ = true;
};

}  // namespace mesh::sim
