// Decides which vanished agents the leader reaps and which dead server it removes (docs/servers.md).
// Pure: no clock and no I/O. The driver is ReapDuty. One thread.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/time.h"
#include "model/cluster/reap.h"
#include "server/membership/membership_plan.h"
#include "server/membership/node_health.h"
#include "server/state/state.h"

namespace mesh::server {

inline constexpr Duration kReapConfirmation = minutes(10);
inline constexpr std::size_t kReapBatchMax = 32;
inline constexpr std::uint64_t kLiveVotersMin = 3;

// An agent is reaped when it has been down for its timeout. The start of the downtime is replicated, so
// elections and restarts do not reset it. Because the servers may have been down too, or a clock may have
// jumped, this leader must also have seen the agent down for kReapConfirmation (or the timeout, if shorter)
// without a pause.
//
// Reaping pauses while more than half of the hosts are unreachable. Hosts that shut down cleanly count on
// neither side: they are no sign of a partition.
//
// Later, a reaped agent is pruned: first revoked, and after kRevokedAgentRetention deleted.
class ReapPlan {
 public:
  explicit ReapPlan(const model::ReapTimeouts& timeouts) : timeouts_(timeouts) {}

  // Call when leadership changes.
  void reset() { *this = ReapPlan(timeouts_); }
  // Call periodically on the leader. Returns at most kReapBatchMax agents. O(members log members).
  [[nodiscard]] std::vector<model::NodeId> decide(MonoTime now, WallTime wall, const State& state,
                                                  const NodeHealth& health);
  // Call after decide(). Returns at most kReapBatchMax agents for ReapCommand::pruned.
  [[nodiscard]] std::vector<model::NodeId> prunable(MonoTime now, WallTime wall, const State& state) const;
  [[nodiscard]] bool paused() const { return paused_; }

 private:
  struct Downtime {
    MonoTime since;
    bool stopped = false;  // remembered here because gossip forgets a member after a day
  };

  void observe(MonoTime now, WallTime wall, const State& state, const NodeHealth& health);
  [[nodiscard]] bool is_due(const Downtime& downtime, Duration recorded, Duration timeout,
                            MonoTime now) const;

  model::ReapTimeouts timeouts_;
  std::map<std::string, Downtime> down_;  // by node ID
  std::vector<model::NodeId> expired_;    // revoked agents whose records may be deleted
  bool paused_ = false;
  MonoTime resumed_at_{};
};

// The server to remove permanently, or null. Raft and gossip must agree that it is dead, and at least
// kLiveVotersMin (or min_quorum) live voters must remain. Borrowed from `state`.
[[nodiscard]] const model::Server* dead_server_to_remove(const MembershipView& view, const State& state,
                                                         const MembershipOptions& options);

}  // namespace mesh::server
