// A simulated agent: the product's local state, anti-entropy, replica, client and blocking queries, on a loop in virtual
// time. What its disk keeps, the local state and now and then the catalog, outlives a crash. Beside it the programs of its
// host: they ask for services and keys, and wait for changes.
//
// One thread; what `Around` names must outlive it.
#pragma once

#include <memory>
#include <string>

#include "agent/state/local_state.h"
#include "base/rng.h"
#include "model/catalog/catalog.h"
#include "model/rpc/command.h"
#include "tests/sim/mesh/mesh_checker.h"
#include "tests/sim/mesh/mesh_profile.h"
#include "tests/sim/mesh/rpc_network.h"
#include "tests/sim/process.h"

namespace mesh::sim {

inline constexpr Duration kWriteTime = seconds(5);  // of what programs write

[[nodiscard]] std::string node_id_of(HostId host);

class MeshAgent {
 public:
  struct Around {
    EventQueue& queue;
    RpcNetwork& network;
    MeshChecker& checker;
    const MeshProfile& profile;
  };
  MeshAgent(const Around& around, HostId host, Rng rng);
  ~MeshAgent();

  void start();  // REQUIRES !up()
  void crash();  // REQUIRES up()
  [[nodiscard]] bool up() const { return process_.up(); }
  [[nodiscard]] Process& process() { return process_; }
  void end_faults();  // it takes messages as they come

  // Something else runs on its host, or its checks find something else. Also while the agent is down.
  void change();
  void use(const model::Topic& topic);  // REQUIRES up()
  // A service starts here that nobody else has.
  void add_service(const std::string& name);
  // Somebody asks this agent to write to the rows of another one's node. REQUIRES up().
  void meddle(HostId victim);

  [[nodiscard]] const agent::LocalState& local() const { return local_; }
  [[nodiscard]] const model::Catalog* catalog() const;  // null: it shows none
  [[nodiscard]] bool follows() const;                   // up, with a stream to a server

 private:
  struct Running;

  void local_changed();
  void keep_catalog_now_and_then();
  void write_key();
  void write_policy();
  void change_replication();
  void write(model::Command command);

  const Around around_;
  const HostId host_;
  Rng rng_;
  Process process_;
  agent::LocalState local_;
  Bytes cache_;  // the file of the last catalog; empty: none
  bool slow_ = false;
  std::unique_ptr<Running> running_;
};

}  // namespace mesh::sim
