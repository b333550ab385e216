#include "server/membership/reap_plan.h"

#include <algorithm>
#include <set>
#include <utility>

#include "server/state/levels.h"
#include "server/state/members.h"

namespace mesh::server {

void ReapPlan::observe(MonoTime now, WallTime wall, const State& state, const NodeHealth& health) {
  const bool prunes = cluster_supports(state, model::kMemberPruningLevel);
  expired_.clear();
  std::map<std::string, Downtime> down;
  std::size_t reachable = 0;
  std::size_t unreachable = 0;
  state.members().each({}, [&](const Bytes& id, const model::Member& member) {
    if (prunes && expired_.size() < kReapBatchMax && is_record_expired(state, member, wall))
      expired_.push_back(member.node_id);
    if (member.revoked_at) return;
    const NodeHealth::Standing standing = health.standing_of(id);
    if (standing == NodeHealth::Standing::Well) {
      ++reachable;
      return;
    }
    // A host can vanish between joining and its first registration.
    const bool registered = state.catalog().node(id) != nullptr;
    if (!registered && !member.ephemeral && !prunes) return;
    const auto known = down_.find(id);
    Downtime downtime = known == down_.end() ? Downtime{now, false} : known->second;
    if (standing != NodeHealth::Standing::Unknown) downtime.stopped = standing == NodeHealth::Standing::Left;
    if (registered && !downtime.stopped) ++unreachable;
    down.emplace(id, downtime);
  });
  down_ = std::move(down);
  if (std::exchange(paused_, unreachable > reachable)) resumed_at_ = now;
}

bool ReapPlan::is_due(const Downtime& downtime, Duration recorded, Duration timeout, MonoTime now) const {
  const Duration confirmed = now - std::max(downtime.since, resumed_at_);
  return timeout != Duration{} && std::max<Duration>(now - downtime.since, recorded) >= timeout &&
         confirmed >= std::min(timeout, kReapConfirmation);
}

std::vector<model::NodeId> ReapPlan::decide(MonoTime now, WallTime wall, const State& state,
                                            const NodeHealth& health) {
  observe(now, wall, state, health);
  std::vector<model::NodeId> due;
  if (paused_ || !cluster_supports(state, model::kReapLevel)) return due;
  for (const auto& [id, downtime] : down_) {
    const model::Member& member = *state.member(id);
    const Duration timeout = member.ephemeral ? timeouts_.ephemeral : timeouts_.ordinary;
    // For an ordinary host that is not in the catalog, reaping only records the start of its downtime.
    const bool unlisted = !member.ephemeral && state.catalog().node(id) == nullptr;
    if (unlisted && member.down_since) continue;
    const WallTime since = member.down_since.value_or(unlisted ? member.joined_at : wall);
    if (is_due(downtime, wall - since, timeout, now) && is_reapable(state, member))
      due.push_back(member.node_id);
    if (due.size() == kReapBatchMax) break;
  }
  return due;
}

std::vector<model::NodeId> ReapPlan::prunable(MonoTime now, WallTime wall, const State& state) const {
  if (paused_ || !cluster_supports(state, model::kMemberPruningLevel) || follows_time_jump(state, wall))
    return {};
  if (!expired_.empty()) return expired_;
  std::set<std::string> gone;
  for (const auto& [id, downtime] : down_) {
    const model::Member& member = *state.member(id);
    if (is_reaped(state, member) && is_due(downtime, wall - *member.down_since, timeouts_.removal, now))
      gone.insert(id);
  }
  if (gone.empty()) return {};
  // A host that renews its certificates is alive, even if gossip cannot reach it.
  state.leaves().each({}, [&](const Bytes&, const model::Leaf& leaf) {
    if (wall - leaf.not_before < timeouts_.removal) gone.erase(leaf.node_id.text());
  });
  std::vector<model::NodeId> due;
  for (auto id = gone.begin(); id != gone.end() && due.size() < kReapBatchMax; ++id) due.emplace_back(*id);
  return due;
}

const model::Server* dead_server_to_remove(const MembershipView& view, const State& state,
                                           const MembershipOptions& options) {
  const model::Autopilot autopilot = view.autopilot.value_or(options.autopilot);
  if (options.remove_dead_after == Duration{} || !autopilot.cleanup_dead_servers) return nullptr;
  if (!view.settled || view.leaving) return nullptr;
  const auto live =
      std::ranges::count_if(view.configuration.voters, [&](raft::ServerId id) { return is_live(view, id); });
  if (static_cast<std::uint64_t>(live) < std::max(kLiveVotersMin, autopilot.min_quorum)) return nullptr;
  for (const raft::FollowerView& peer : view.followers) {
    const Duration silence = view.now - std::max(peer.heard, view.led_since);
    const model::Server* server = state.catalog().server(peer.id.value());
    if (server == nullptr || silence < options.remove_dead_after || is_live(view, peer.id)) continue;
    if (is_down(state, server->node_id) && check_may_leave(view, peer.id).ok()) return server;
  }
  return nullptr;
}

}  // namespace mesh::server
