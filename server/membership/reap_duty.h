// ReapDuty: carries out the decisions of reap_plan.h while this server is the leader, one command at a time.
//
// Thread: the raft loop. Everything passed to the constructor outlives it.
#pragma once

#include "base/telemetry/metrics.h"
#include "net/loop/timer.h"
#include "server/membership/membership_duty.h"
#include "server/membership/reap_plan.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

class ReapDuty final : public Service {
 public:
  ReapDuty(ServiceParts parts, const MembershipOptions& options, const NodeHealth& health,
           MembershipDuty& membership);

  void on_role() override;
  [[nodiscard]] const ReapPlan& plan() const { return plan_; }

 private:
  void on_timer();
  void reap(std::vector<model::NodeId> agents);
  void prune(std::vector<model::NodeId> agents);
  void remove_server(const model::Server& server);
  void revoke_server(const model::NodeId& node_id, Result<MembershipDuty::Leaving> leaving);
  void finish(const std::vector<model::NodeId>& hosts, const Status& status);

  ServiceParts parts_;
  MembershipOptions options_;
  const NodeHealth& health_;
  MembershipDuty& membership_;
  ReapPlan plan_;
  bool in_flight_ = false;
  Counter reaped_;
  Gauge paused_;
  net::Timer timer_;
};

}  // namespace mesh::server
