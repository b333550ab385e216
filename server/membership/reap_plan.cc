#include "server/membership/reap_plan.h"

#include <algorithm>
#include <set>
#include <utility>

#include "server/state/levels.h"
#include "server/state/members.h"

namespace mesh::server {

void ReapPlan::note(MonoTime now, const std::string& id, const model::Member* member,
                    const NodeHealth& health) {
  using enum NodeHealth::Standing;
  const NodeHealth::Standing standing =
      member == nullptr || member->revoked_at ? Well : health.standing_of(id);
  if (standing == Well) {
    down_.erase(id);
    return;
  }
  Downtime& downtime = down_.try_emplace(id, Downtime{now, false}).first->second;
  // A host that seemed to have failed was still running when it announced its stop.
  if (standing == Left && !downtime.stopped) downtime.since = now;
  if (standing != Unknown) downtime.stopped = standing == Left;
}

void ReapPlan::follow_changes(MonoTime now, const State& state, const NodeHealth& health) {
  const bool first = members_.size() == 0;
  state.members().rows().each_difference(
      members_.rows(), [&](const Bytes& id, const auto* before, const auto* after) {
        if (before != nullptr && !before->value->revoked_at) --current_;
        if (after != nullptr && !after->value->revoked_at) ++current_;
        note(now, id, after == nullptr ? nullptr : after->value.get(), health);
      });
  if (!first) {
    health.gossip_states().each_difference(gossip_, [&](const std::string& id, const auto*, const auto*) {
      note(now, id, state.member(id), health);
    });
  }
  members_ = state.members();
  gossip_ = health.gossip_states();
}

void ReapPlan::update_pause(MonoTime now, const State& state) {
  const std::size_t reachable = current_ - down_.size();
  // A host can vanish between joining and its first registration.
  const auto unreachable = static_cast<std::size_t>(std::ranges::count_if(down_, [&](const auto& host) {
    return !host.second.stopped && state.catalog().node(host.first) != nullptr;
  }));
  if (pause_)
    resumed_at_ = now;
  else
    paused_at_ = now;
  pause_.reset();
  if (unreachable > reachable) pause_ = ReapPause{now - paused_at_, reachable, unreachable, 0};
}

bool ReapPlan::is_due(const Downtime& downtime, Duration recorded, Duration timeout, MonoTime now) const {
  const Duration confirmed =
      now - (downtime.stopped ? downtime.since : std::max(downtime.since, resumed_at_));
  return timeout != Duration{} && std::max<Duration>(now - downtime.since, recorded) >= timeout &&
         confirmed >= std::min(timeout, kReapConfirmation);
}

std::vector<model::NodeId> ReapPlan::decide(MonoTime now, WallTime wall, const State& state,
                                            const NodeHealth& health) {
  follow_changes(now, state, health);
  update_pause(now, state);
  std::vector<model::NodeId> due;
  if (!cluster_supports(state, model::kReapLevel)) return due;
  const bool prunes = cluster_supports(state, model::kMemberPruningLevel);
  for (const auto& [id, downtime] : down_) {
    const model::Member& member = *state.member(id);
    const Duration timeout = member.ephemeral ? timeouts_.ephemeral : timeouts_.ordinary;
    // For an ordinary host that is not in the catalog, reaping only records the start of its downtime.
    const bool unlisted = !member.ephemeral && state.catalog().node(id) == nullptr;
    if (member.kind != model::JoinKind::Agent || (unlisted && (member.down_since || !prunes))) continue;
    const Duration recorded = wall - member.down_since.value_or(unlisted ? member.joined_at : wall);
    if (pause_ && !downtime.stopped) {
      const Duration down_for = std::max<Duration>(now - downtime.since, recorded);
      if (timeout != Duration{} && down_for + kReapConfirmation >= timeout) ++pause_->waiting;
    } else if (due.size() < kReapBatchMax && is_due(downtime, recorded, timeout, now) &&
               is_reapable(state, member)) {
      due.push_back(member.node_id);
    }
  }
  return due;
}

std::vector<model::NodeId> ReapPlan::expired_records(WallTime wall, const State& state) {
  std::vector<model::NodeId> expired;
  const auto& rows = state.members().rows();
  auto row = rows.lower_bound(next_record_);
  for (std::size_t n = 0; n < kPruneScanMembers && expired.size() < kReapBatchMax && row != rows.end();
       ++n, ++row)
    if (is_record_expired(state, *row->second.value, wall)) expired.emplace_back(row->first);
  next_record_ = row == rows.end() ? Bytes() : row->first;
  return expired;
}

bool ReapPlan::is_removal_due(const std::string& id, MonoTime now, WallTime wall, const State& state) const {
  const auto down = down_.find(id);
  const model::Member* member = state.member(id);
  return down != down_.end() && member != nullptr && member->down_since && is_reaped(state, *member) &&
         is_due(down->second, wall - *member->down_since, timeouts_.removal, now);
}

// Returns true when the search is complete.
bool ReapPlan::advance(RenewalSearch& search, WallTime wall, const State& state) const {
  // A host that renews its certificates is alive, even if gossip cannot reach it.
  const auto inspect = [&](const model::Leaf& leaf) {
    if (wall - leaf.not_before < timeouts_.removal) search.gone.erase(leaf.node_id.text());
  };
  const auto& rows = search.leaves.rows();
  auto row = rows.lower_bound(search.next);
  for (std::size_t n = 0; n < kPruneScanLeaves && row != rows.end(); ++n, ++row) inspect(*row->second.value);
  if (row != rows.end()) {
    search.next = row->first;
    return false;
  }
  state.leaves().rows().each_difference(rows, [&](const Bytes&, const auto*, const auto* issued) {
    if (issued != nullptr) inspect(*issued->value);
  });
  return true;
}

std::vector<model::NodeId> ReapPlan::prunable(MonoTime now, WallTime wall, const State& state) {
  if (pause_ || !cluster_supports(state, model::kMemberPruningLevel) || follows_time_jump(state, wall)) {
    search_.reset();
    return {};
  }
  std::vector<model::NodeId> due = expired_records(wall, state);
  if (!due.empty() || now < next_search_) return due;
  if (!search_) {
    std::set<std::string> gone;
    for (const auto& host : down_)
      if (is_removal_due(host.first, now, wall, state)) gone.insert(host.first);
    if (gone.empty()) return due;
    search_ = RenewalSearch{std::move(gone), state.leaves(), {}};
  }
  if (!advance(*search_, wall, state)) return due;
  for (const std::string& id : search_->gone)
    if (due.size() < kReapBatchMax && is_removal_due(id, now, wall, state)) due.emplace_back(id);
  search_.reset();
  if (due.empty()) next_search_ = now + kReapConfirmation;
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
