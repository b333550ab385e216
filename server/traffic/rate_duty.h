// RateDuty: the leader's duty to share out rate limits that hold over all instances of a service (rate_shares.h), in answer to what agents
// tell each second. Nothing of it is replicated: who leads next learns from the agents who has what.
//
// Thread: the raft loop. Everything that it is given outlives it.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "base/telemetry/metrics.h"
#include "server/traffic/rate_shares.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

class RateDuty final : public Service {
 public:
  explicit RateDuty(ServiceParts parts);

  void serve(RpcService& rpc) override;
  void on_role() override;

 private:
  struct Instances {
    std::uint64_t index = 0;  // Catalog::service_index
    double all = 0;
    std::map<std::string, double> of_node;
  };
  [[nodiscard]] Result<model::RateGrants> take(const Request<model::RateReport>& request);
  [[nodiscard]] double part_of_instances(const model::Catalog& catalog, const std::string& service, const std::string& node_id);

  ServiceParts parts_;
  std::uint64_t term_ = 0;  // in which shares_ began
  RateShares shares_{MonoTime{}};
  std::map<std::string, Instances> services_;  // by folded name
  Gauge given_;
};

}  // namespace mesh::server
