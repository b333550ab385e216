// RolloutService: which member has which policy (model/policy/rollout.h), at the leader. In memory alone: agents tell each new one.
// A report also carries the agent's level, which is replicated (server/state/agent_levels.h).
//
// Thread: the raft loop. Everything that it is given outlives it. Limit: one row for each member.
#pragma once

#include <map>
#include <string>

#include "model/policy/rollout.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

class RolloutService final : public Service {
 public:
  explicit RolloutService(ServiceParts parts) : parts_(std::move(parts)) {}

  void serve(RpcService& rpc) override;
  // The index of the policy that the member last reported; 0 if it has not reported.
  [[nodiscard]] std::uint64_t policy_index_of(std::string_view node_id) const {
    const auto told = told_.find(node_id);
    return told == told_.end() ? 0 : told->second.report.index;
  }

 private:
  struct Told {
    model::RolloutReport report;
    MonoTime at;
  };

  void take(const Request<model::RolloutReport>& request, net::RpcReply reply);
  void record_level(const std::string& node_id, std::uint32_t level, net::RpcReply reply);
  // Hosts that have reached the request's level are not outdated. Older leaders ignore that level.
  [[nodiscard]] Result<model::Rollout> read(const Request<model::RolloutReport>& request) const;

  ServiceParts parts_;
  std::map<std::string, Told, std::less<>> told_;  // by node id; what is of an earlier leadership is true still, if not the latest
};

}  // namespace mesh::server
