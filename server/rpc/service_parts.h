// The interface of a server's services and the parts they share. Server::add_service installs a service.
//
// Thread: the raft loop. The parts outlive every service.
#pragma once

#include <string>

#include "base/telemetry/metrics.h"
#include "server/ca/ca.h"
#include "server/clock/cluster_clock.h"
#include "server/rpc_service.h"

namespace mesh::server {

struct ServiceParts {
  net::Loop& loop;
  RaftHost& host;
  const StateMachine& machine;
  Ca& ca;
  RpcTransport& transport;
  LeaderCalls& calls;
  ClusterClock& clock;
  std::string node_id;      // of this server
  MetricRegistry* metrics;  // may be null

  [[nodiscard]] const State& state() const { return machine.state(); }
  void propose(model::Command command, RaftHost::OnResult on_result) const {
    clock.propose(std::move(command), std::move(on_result));
  }
};

class Service {
 public:
  Service() = default;
  virtual ~Service() = default;
  Service(const Service&) = delete;
  Service& operator=(const Service&) = delete;

  // Registers the service's RPC methods.
  virtual void serve(RpcService& /*rpc*/) {}
  // This server's role or the known leader has changed.
  virtual void on_role() {}
  // A command was applied.
  virtual void on_changes(const model::ChangeSet& /*changes*/) {}
  // The service was just added, or a snapshot replaced the state.
  virtual void on_loaded() {}
  // The state is corrupt and must not be used until on_loaded().
  virtual void on_state_lost() {}
};

}  // namespace mesh::server
