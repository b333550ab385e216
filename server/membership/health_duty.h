// HealthDuty: the leader's duty to keep serfHealth true (server/membership/node_health.h): looks whenever gossip, the nodes of the
// catalog or its own leadership changed, and every kHealthInterval, and proposes what differs as one command at a time.
//
// Thread: the raft loop. Everything that it is given outlives it. Limits: looks at most every kHealthPace, so that
// many failures at once are few commands; kVerdictsMax nodes in one.
#pragma once

#include <map>
#include <string>

#include "base/telemetry/metrics.h"
#include "net/address.h"
#include "net/loop/timer.h"
#include "server/membership/node_health.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

inline constexpr Duration kHealthInterval = seconds(5);
inline constexpr Duration kHealthPace = milliseconds(50);
// Each evaluation visits every unhealthy node, so each multiple of this adds kHealthPace.
inline constexpr std::size_t kHealthPaceNodes = 1'000;
inline constexpr Duration kHealthRetry = seconds(1);  // after a command that failed

class HealthDuty final : public Service {
 public:
  HealthDuty(ServiceParts parts, const NodeHealthOptions& options);

  void on_role() override;
  void gossip_started();
  void on_member(const gossip::MemberEvent& event);
  void on_changes(const model::ChangeSet& changes) override;
  void on_loaded() override;
  [[nodiscard]] const NodeHealth& node_health() const { return health_; }
  // The gossip address of each member that has failed, by node ID.
  using Addresses = std::map<std::string, net::Address, std::less<>>;
  [[nodiscard]] const Addresses& failed_members() const { return failed_; }

 private:
  void wake();
  void look();
  void on_result(const Status& status);

  ServiceParts parts_;
  NodeHealth health_;
  Addresses failed_;
  bool leads_ = false;
  bool proposing_ = false;
  bool doubted_ = false;
  CounterFamily verdicts_;
  Gauge doubts_;
  MonoTime looked_at_{};
  Duration pace_ = kHealthPace;
  net::Timer timer_;
};

}  // namespace mesh::server
