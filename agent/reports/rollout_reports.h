// RolloutReports: tells the leader which policy this agent has (model/policy/rollout.h): when that changes, and once in each term. One call at a
// time; one that fails is made again at the next event. Agent loop; the client outlives this.
#pragma once

#include <optional>

#include "agent/state/replica.h"
#include "agent/rpc/server_client.h"

namespace mesh::agent {

class RolloutReports {
 public:
  RolloutReports(net::Loop& loop, ServerClient& servers) : loop_(loop), servers_(servers) {}

  void update(const Replica& replica);
  // Raft's, whenever a server has told it.
  void set_term(std::uint64_t term);

 private:
  void tell();

  net::Loop& loop_;
  ServerClient& servers_;
  std::optional<model::RolloutReport> held_;
  std::uint64_t term_ = 0;
  std::optional<std::pair<std::uint64_t, std::uint64_t>> told_;  // term and hash
  bool telling_ = false;
};

}  // namespace mesh::agent
