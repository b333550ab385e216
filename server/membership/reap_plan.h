// Decides which vanished agents the leader reaps and which dead server it removes (docs/servers.md).
// Pure: no clock and no I/O. The driver is ReapDuty. One thread.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/time.h"
#include "model/cluster/reap.h"
#include "server/membership/membership_plan.h"
#include "server/membership/node_health.h"
#include "server/membership/reap_pause.h"
#include "server/state/state.h"

namespace mesh::server {

inline constexpr Duration kReapConfirmation = minutes(10);
inline constexpr std::size_t kReapBatchMax = 32;
inline constexpr std::uint64_t kLiveVotersMin = 3;
inline constexpr std::size_t kPruneScanMembers = 256;  // in one call of prunable()
inline constexpr std::size_t kPruneScanLeaves = 4096;

// An agent is reaped when it has been down for its timeout. The start of the downtime is replicated, so
// elections and restarts do not reset it. Because the servers may have been down too, or a clock may have
// jumped, this leader must also have seen the agent down for kReapConfirmation (or the timeout, if shorter)
// without a pause.
//
// Reaping pauses while more than half of the hosts are unreachable. Hosts that shut down cleanly count on
// neither side: they are no sign of a partition, so the pause does not apply to them.
//
// Later, a reaped agent is pruned: first revoked, and after kRevokedAgentRetention deleted.
class ReapPlan {
 public:
  explicit ReapPlan(const model::ReapTimeouts& timeouts) : timeouts_(timeouts) {}

  // Call when leadership changes.
  void reset() { *this = ReapPlan(timeouts_); }
  // Call periodically on the leader. Returns at most kReapBatchMax agents. After the first call, it visits
  // only the members that have changed or are down.
  [[nodiscard]] std::vector<model::NodeId> decide(MonoTime now, WallTime wall, const State& state,
                                                  const NodeHealth& health);
  // Call after decide(). Returns at most kReapBatchMax agents for ReapCommand::pruned.
  [[nodiscard]] std::vector<model::NodeId> prunable(MonoTime now, WallTime wall, const State& state);
  [[nodiscard]] bool paused() const { return pause_.has_value(); }
  [[nodiscard]] const std::optional<ReapPause>& pause() const { return pause_; }
  [[nodiscard]] std::size_t down_count() const { return down_.size(); }

 private:
  struct Downtime {
    MonoTime since;
    bool stopped = false;  // remembered here because gossip forgets a member after a day
  };

  // A search of all certificates for recent ones of the reaped hosts that are due for removal.
  struct RenewalSearch {
    std::set<std::string> gone;  // no such certificate was found so far
    model::RowTable<model::Leaf> leaves;
    Bytes next{};
  };

  void note(MonoTime now, const std::string& id, const model::Member* member, const NodeHealth& health);
  void follow_changes(MonoTime now, const State& state, const NodeHealth& health);
  void update_pause(MonoTime now, const State& state);
  [[nodiscard]] std::vector<model::NodeId> expired_records(WallTime wall, const State& state);
  [[nodiscard]] bool is_removal_due(const std::string& id, MonoTime now, WallTime wall,
                                    const State& state) const;
  [[nodiscard]] bool advance(RenewalSearch& search, WallTime wall, const State& state) const;
  [[nodiscard]] bool is_due(const Downtime& downtime, Duration recorded, Duration timeout,
                            MonoTime now) const;

  model::ReapTimeouts timeouts_;
  model::RowTable<model::Member> members_;  // as of the last call
  NodeHealth::GossipStates gossip_;         // likewise
  std::size_t current_ = 0;                 // members that are not revoked
  std::map<std::string, Downtime> down_;    // those of them that are not well, by node ID
  std::optional<ReapPause> pause_;
  MonoTime paused_at_{};
  MonoTime resumed_at_{};
  Bytes next_record_;
  std::optional<RenewalSearch> search_;
  MonoTime next_search_{};
};

// The server to remove permanently, or null. Raft and gossip must agree that it is dead, and at least
// kLiveVotersMin (or min_quorum) live voters must remain. Borrowed from `state`.
[[nodiscard]] const model::Server* dead_server_to_remove(const MembershipView& view, const State& state,
                                                         const MembershipOptions& options);

}  // namespace mesh::server
