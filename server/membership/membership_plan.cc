#include "server/membership/membership_plan.h"

#include <algorithm>

#include "base/mutant.h"
#include "model/cluster/server_health.h"

namespace mesh::server {

namespace {

using Change = raft::MembershipChange::Kind;

const raft::FollowerView* follower(const MembershipView& view, raft::ServerId server) {
  const auto found = std::find_if(view.followers.begin(), view.followers.end(),
                                  [server](const raft::FollowerView& each) { return each.id == server; });
  return found == view.followers.end() ? nullptr : &*found;
}

bool keeps_up(const MembershipView& view, raft::ServerId server) {
  const raft::FollowerView* seen = follower(view, server);
  return is_live(view, server) && (seen == nullptr || (!seen->damaged && seen->stalled_for < model::kServerStalledAfter));
}

MembershipStep change(Change kind, raft::ServerId server) {
  return {MembershipStep::Kind::Change, {kind, server}, {}};
}

// Of voters first: they count in every majority.
std::vector<raft::ServerId> to_remove(const MembershipView& view) {
  std::vector<raft::ServerId> gone;
  for (const auto* list : {&view.configuration.voters, &view.configuration.learners}) {
    std::copy_if(list->begin(), list->end(), std::back_inserter(gone), [&](raft::ServerId each) { return !view.belongs(each); });
  }
  return gone;
}

MembershipStep remove_gone(const MembershipView& view) {
  MembershipStep out;
  for (const raft::ServerId gone : to_remove(view)) {
    const Status possible = check_dispensable(view, gone);
    if (possible.ok() && gone == view.self) return {MembershipStep::Kind::HandOver, {}, {}};
    if (possible.ok()) return change(Change::Remove, gone);
    out.held_back = possible.error().message;
  }
  return out;
}

}  // namespace

bool MembershipView::belongs(raft::ServerId server) const {
  return servers.contains(server) && (leaving != server || MESH_MUTANT(MemberNotLetGo));
}

MembershipView membership_view(const raft::Core& core, const State& state, const Leadership& leadership, MonoTime now) {
  MembershipView view;
  view.led_since = leadership.since;
  view.self = core.self();
  view.now = now;
  view.configuration = core.configuration();
  view.settled = !core.state_lost() && core.term_at(core.applied()) == core.term() && core.configuration_committed();
  view.last = core.last().index;
  view.followers = core.followers();
  view.command_level = core.command_level();
  view.leaving = leadership.leaving;
  if (state.catalog().cluster() != nullptr && !MESH_MUTANT(MemberAutopilotUnheard)) view.autopilot = state.catalog().cluster()->autopilot;
  state.servers().each({}, [&](const Bytes&, const model::Server& row) {
    view.servers.emplace(raft::ServerId(row.server_id), !row.address.empty());
  });
  return view;
}

bool is_out(const MembershipView& view, raft::ServerId server) {
  if (MESH_MUTANT(MemberRowFirst)) return true;
  return view.settled && !view.configuration.contains(server);
}

bool is_live(const MembershipView& view, raft::ServerId server) {
  if (server == view.self) return true;
  const raft::FollowerView* seen = follower(view, server);
  return seen != nullptr && (seen->heard > view.led_since || MESH_MUTANT(MemberLiveUnheard)) && view.now - seen->heard <= MembershipPlan::kLiveWindow;
}

Status check_dispensable(const MembershipView& view, raft::ServerId server) {
  if (!view.configuration.is_voter(server)) return {};
  const std::size_t others = view.configuration.voters.size() - 1;
  if (others == 0) return error(Code::Precondition, "server {} is the only voter", server.value());
  const auto live = static_cast<std::size_t>(
      std::count_if(view.configuration.voters.begin(), view.configuration.voters.end(),
                    [&](raft::ServerId each) { return each != server && keeps_up(view, each); }));
  if (live > others / 2 || MESH_MUTANT(MemberQuorumNotAsked)) return {};
  if (view.now - view.led_since < MembershipPlan::kLiveWindow)
    return error(Code::Unavailable, "this server was just elected and has heard from only {} of the {} other voters; retry shortly", live, others);
  return error(Code::Precondition, "removing server {} would lose quorum: only {} of the {} other voters are reachable and up to date; bring them back first",
               server.value(), live, others);
}

Status check_may_leave(const MembershipView& view, raft::ServerId server) {
  const auto leaves = [&](raft::ServerId each) { return each != server && !view.belongs(each); };
  if ((view.leaving && *view.leaving != server) ||
      std::any_of(view.configuration.voters.begin(), view.configuration.voters.end(), leaves)) {
    return error(Code::Unavailable, "another server is leaving; remove one server at a time");
  }
  return check_dispensable(view, server);
}

// When each learner began to be close to the end of the log without a break.
void MembershipPlan::observe(const MembershipView& view) {
  std::map<raft::ServerId, MonoTime> still;
  for (const raft::ServerId learner : view.configuration.learners) {
    const raft::FollowerView* seen = follower(view, learner);
    if (seen == nullptr || seen->damaged || seen->state != raft::FollowerView::State::Replicate) continue;
    if (view.last.value() > seen->match.value() + kCaughtUpLag || !keeps_up(view, learner)) continue;
    const auto known = caught_up_since_.find(learner);
    still.emplace(learner, known == caught_up_since_.end() ? view.now : known->second);
  }
  caught_up_since_ = std::move(still);
}

// It gets its vote back by coming back.
MembershipStep MembershipPlan::retire_dead(const MembershipView& view, const model::Autopilot& autopilot) const {
  if (!autopilot.cleanup_dead_servers) return {};
  const std::vector<raft::ServerId>& voters = view.configuration.voters;
  std::vector<raft::ServerId> dead;
  std::copy_if(voters.begin(), voters.end(), std::back_inserter(dead), [&](raft::ServerId each) {
    if (each == view.self) return false;
    const raft::FollowerView* seen = follower(view, each);
    const MonoTime heard = seen == nullptr ? view.led_since : std::max(seen->heard, view.led_since);
    return view.now - heard > options_.dead_after || MESH_MUTANT(MemberRetiresLive);
  });
  const std::size_t live = voters.size() - dead.size();
  // How many of the live ones are more than a majority needs.
  const auto spare = [live](std::size_t count) { return static_cast<std::ptrdiff_t>(live) - static_cast<std::ptrdiff_t>(count / 2 + 1); };
  const std::size_t kept = MESH_MUTANT(MemberUnderMinQuorum) ? live : std::clamp<std::uint64_t>(autopilot.min_quorum, live, voters.size());
  const bool helps = spare(voters.size()) >= 0 && spare(kept) > spare(voters.size());
  if (dead.empty() || (!helps && !MESH_MUTANT(MemberRetiresLive))) return {};
  return check_dispensable(view, dead.front()).ok() ? change(Change::Demote, dead.front()) : MembershipStep{};
}

MembershipStep MembershipPlan::next(const MembershipView& view) {
  observe(view);
  if (!view.settled || view.servers.empty()) return {};  // no row at all: the cluster is still being made
  MembershipStep removal = remove_gone(view);
  if (removal.kind != MembershipStep::Kind::None) return removal;
  const model::Autopilot autopilot = view.autopilot.value_or(options_.autopilot);
  for (const auto& [learner, since] : caught_up_since_) {
    if (view.belongs(learner) && view.now - since >= autopilot.server_stabilization_time) return change(Change::Promote, learner);
  }
  if (const MembershipStep retired = retire_dead(view, autopilot); retired.kind != MembershipStep::Kind::None) return retired;
  for (const auto& [server, has_address] : view.servers) {
    if (has_address && view.belongs(server) && !view.configuration.contains(server)) return change(Change::AddLearner, server);
  }
  return removal;
}

std::optional<model::LevelRaiseCommand> next_level(const MembershipView& view, const State& state, std::uint32_t level_max) {
  if (state.catalog().cluster() == nullptr) return std::nullopt;
  std::uint32_t level = std::min(view.command_level, level_max);
  for (const raft::FollowerView& follower : view.followers) {
    if (follower.command_level == 0 && MESH_MUTANT(SilentServerKnows)) continue;
    level = std::min(level, follower.command_level);
  }
  const auto is_follower = [&view](raft::ServerId id) {
    return std::any_of(view.followers.begin(), view.followers.end(), [id](const raft::FollowerView& each) { return each.id == id; });
  };
  for (const auto& [id, addressed] : view.servers)
    if (id != view.self && !is_follower(id)) return std::nullopt;  // it is about to join Raft, or to go
  if (level <= level_in_force(state)) return std::nullopt;
  return model::LevelRaiseCommand{level, state.catalog().cluster()->last_server_id};
}

}  // namespace mesh::server
