// FlowService: who calls whom in the whole mesh, at the leader: agents tell it what they have seen (agent/reports/flow_history.h), anybody may
// ask. In memory alone: who leads next knows nothing, and has every agent tell all; that takes a minute.
//
// Thread: the raft loop. Everything that it is given outlives it.
// Limits: kReportsKeptMax rows of agents, kFlowsOfAgentMax of one; more are left out, and counted. What nobody saw for kFlowKept goes
// within kFlowsExpiredEvery.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/telemetry/metrics.h"
#include "model/telemetry/flow.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

inline constexpr std::size_t kReportsKeptMax = 200'000;  // 30 to 80 MB
inline constexpr Duration kFlowsExpiredEvery = hours(1);

class FlowService final : public Service {
 public:
  explicit FlowService(ServiceParts parts);

  void serve(RpcService& rpc) override;
  void on_role() override;

 private:
  struct Seen {
    model::Protocol protocol = model::Protocol::Tcp;
    WallTime first{}, last{};
    std::uint64_t count = 0, refused = 0, audited = 0, granted = 0;
  };
  using Node = std::uint32_t;
  [[nodiscard]] Result<model::FlowReportResponse> take(const Request<model::FlowReport>& request);
  [[nodiscard]] Result<model::FlowsResponse> read(const Request<model::FlowsRequest>& request);
  using Flows = std::map<model::FlowKey, std::map<Node, Seen>>;
  struct Agent {
    Node node = 0;
    std::vector<Flows::iterator> rows{};
  };
  void put(Agent& agent, const model::Flow& flow, WallTime now);
  // What the agent has not seen since.
  void forget(Agent& agent, WallTime before);
  void expire(WallTime now);
  [[nodiscard]] static model::Flow sum_of(const model::FlowKey& key, const std::map<Node, Seen>& nodes);

  ServiceParts parts_;
  std::uint64_t term_ = 0;  // in which this server leads; 0: it does not
  std::map<std::string, Agent> agents_;  // by node id: those that have told all
  Flows flows_;
  WallTime next_expiry_{};
  std::size_t rows_ = 0;
  std::size_t remote_rows_ = 0;  // with a caller in a peer; these get half of the table and of a response
  Counter left_out_;
};

}  // namespace mesh::server
