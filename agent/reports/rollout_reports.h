// RolloutReports: tells the leader which policy this agent has (model/policy/rollout.h): when that changes, and once in each term. In a large
// cluster, a change of tokens and ACL policies alone is reported only on the leader's request. One call at a time;
// one that fails is made again at the next event. Agent loop; the client outlives this.
#pragma once

#include <optional>

#include "agent/state/replica.h"
#include "agent/rpc/server_client.h"

namespace mesh::agent {

class RolloutReports {
 public:
  RolloutReports(net::Loop& loop, ServerClient& servers) : loop_(loop), servers_(servers) {}

  void update(const Replica& replica);
  void update(const model::Catalog& catalog, const WatchNews& news);
  // Raft's, whenever a server has told it.
  void set_term(std::uint64_t term);

 private:
  struct Policy {
    model::RolloutReport report;
    std::uint64_t hash_without_acl = 0;
  };

  [[nodiscard]] bool is_due() const;
  void tell();

  net::Loop& loop_;
  ServerClient& servers_;
  std::optional<Policy> held_;
  std::optional<model::ServerNotice> notice_;
  std::uint64_t term_ = 0;
  std::optional<Policy> told_;
  std::uint64_t told_term_ = 0;
  bool on_request_ = false;  // by the last receipt
  bool telling_ = false;
};

}  // namespace mesh::agent
