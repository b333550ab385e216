// One simulated host: the parts of an agent that talk to the servers, without a proxy, gossip or an API.
//
// Thread: the loop's. The FleetParts and the HostPlan outlive the host.
#pragma once

#include <memory>
#include <string>

#include "agent/identity/node_files.h"
#include "agent/state/local_state.h"
#include "base/rng.h"
#include "base/telemetry/metrics.h"
#include "bench/fleet_channel.h"
#include "bench/fleet_dials.h"
#include "bench/fleet_plan.h"
#include "model/identity/join_ticket.h"
#include "net/tls/handshake.h"

namespace mesh::bench {

// What the hosts of one process share.
struct FleetParts {
  FleetPlan plan;
  std::string folder;  // has each host's data directory, under its name
  Rng rng;
  model::Catalog node_names = catalog_with_node_names(plan.hosts().size());
  MetricRegistry rpc_metrics{};
  MetricRegistry other_metrics{};
  net::HandshakePool handshakes{{.threads = 1}};
  net::Loop loop{"fleet-load"};
  DialQueue dials{loop};
};

class SimulatedHost {
 public:
  using Done = UniqueFunction<void(Status)>;

  SimulatedHost(FleetParts& fleet, const HostPlan& plan);
  ~SimulatedHost();
  SimulatedHost(const SimulatedHost&) = delete;
  SimulatedHost& operator=(const SimulatedHost&) = delete;

  // Blocks. Everything else requires that it has succeeded.
  Status join(const model::JoinTicket& ticket);
  // Fills the catalog before the host starts, so that building a fleet does not cost the square of its size.
  void register_services(Done done);

  Status start();
  void stop();  // closes the connections without notice

  // These do nothing while the host is stopped.
  void set_health(bool passing);
  void leave(Done done);

  [[nodiscard]] bool is_running() const { return running_ != nullptr; }
  // Whether it follows a server that knows the leader, and has a certificate for each service.
  [[nodiscard]] bool is_ready() const;
  [[nodiscard]] const ThinReplica& replica() const { return replica_; }

 private:
  class Registration;
  class Running;

  FleetParts& fleet_;
  const HostPlan& plan_;
  agent::NodeFiles files_;
  agent::LocalState local_{model::Node()};  // as configured
  ThinReplica replica_;
  std::vector<model::PairCounts> first_pair_;
  Bytes other_pairs_;  // encoded once, because building a whole report would be most of the generator's work
  std::unique_ptr<Registration> registration_;
  std::unique_ptr<Running> running_;
};

}  // namespace mesh::bench
