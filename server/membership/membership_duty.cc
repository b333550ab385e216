#include "server/membership/membership_duty.h"

#include <algorithm>
#include <utility>

#include "base/telemetry/log.h"
#include "server/state/levels.h"

namespace mesh::server {

namespace {

// The only server of a cluster looks less often once it has led for a while.
constexpr Duration kRestAfter = seconds(2);
constexpr Duration kRestingLookEvery = milliseconds(500);

std::string_view verb_of(raft::MembershipChange::Kind kind) {
  using enum raft::MembershipChange::Kind;
  switch (kind) {
    case AddLearner:
      return "add-learner";
    case Promote:
      return "promote";
    case Demote:
      return "demote";
    case Remove:
      return "remove";
  }
  return "";
}

}  // namespace

MembershipDuty::MembershipDuty(ServiceParts parts, const MembershipOptions& options, bool automatic)
    : parts_(std::move(parts)), options_(options), automatic_(automatic), plan_(options), timer_(parts_.loop, [this] { look(); }) {
  if (parts_.metrics == nullptr) return;
  voters_ = parts_.metrics->gauge({.name = "meshd_raft_voters", .help = "Voters in the Raft configuration; 0 if this server is not the leader."});
  learners_ = parts_.metrics->gauge({.name = "meshd_raft_learners", .help = "Non-voters in the Raft configuration; 0 if this server is not the leader."});
  changes_ = parts_.metrics->counters({.name = "meshd_raft_membership_changes_total",
                                       .help = "Raft configuration changes made by this leader.",
                                       .labels = {"change"}});
  names_ = InfoSeries(*parts_.metrics, {.name = "meshd_raft_server_info",
                                        .help = "1 for each server, with its ID as peer and its name as node.",
                                        .labels = {"peer", "node"}});
}

void MembershipDuty::on_changes(const model::ChangeSet& changes) {
  if (std::ranges::count(changes.rows, model::kTableServers, &model::RowChange::table_id) != 0) on_loaded();
}

void MembershipDuty::on_loaded() {
  for (const model::Server* server : parts_.state().catalog().servers()) names_.add({std::to_string(server->server_id), server->name});
  names_.publish();
}

void MembershipDuty::on_role() {
  if (!automatic_) return;
  plan_.reset();
  held_back_.clear();
  hand_over_backoff_.reset();
  hand_over_after_ = {};
  led_since_ = parts_.loop.now();
  if (parts_.host.is_leader()) return timer_.start_after(Duration::zero());
  timer_.stop();
  voters_.set(0);
  learners_.set(0);
  // From the loop: the role changes in the middle of a step of Raft.
  if (!removals_.empty()) timer_.start_after(Duration::zero());
}

MembershipView MembershipDuty::view() const {
  Leadership leadership{led_since_, std::nullopt};
  if (const Leaving leaving = leaving_.lock()) leadership.leaving = *leaving;
  return membership_view(parts_.host.core(), parts_.state(), leadership, parts_.loop.now());
}

Status MembershipDuty::check_removal(raft::ServerId server) const {
  if (!parts_.host.serves()) return error(Code::Unavailable, "this server is not the leader");
  if (removals_.size() >= kRemovalsMax)
    return error(Code::Overloaded, "too many pending server removals (limit {}); retry later", kRemovalsMax);
  return check_may_leave(view(), server);
}

void MembershipDuty::take_out(raft::ServerId server, MonoTime deadline, UniqueFunction<void(Result<Leaving>)> done) {
  Leaving leaving = leaving_.lock();
  CHECK(leaving == nullptr || *leaving == server, "servers {} and {} leave at a time", leaving->value(), server.value());
  if (leaving == nullptr) leaving = std::make_shared<const raft::ServerId>(server);
  leaving_ = leaving;
  removals_.push_back({std::move(leaving), deadline, std::move(done)});
  timer_.start_after(Duration::zero());
}

void MembershipDuty::look() {
  answer_removals();
  if (!parts_.host.is_leader()) return;
  const MembershipView now = view();
  // With followers, heartbeats wake this thread as often anyway.
  const bool rests = now.servers.size() == 1 && now.followers.empty() && now.now - led_since_ >= kRestAfter;
  timer_.start_after(rests ? kRestingLookEvery : kLookEvery);
  voters_.set(static_cast<double>(now.configuration.voters.size()));
  learners_.set(static_cast<double>(now.configuration.learners.size()));
  raise_level(now);
  if (under_way_) return;
  const MembershipStep step = plan_.next(now);
  if (step.kind == MembershipStep::Kind::HandOver) return hand_over();
  tell_held_back(step.held_back);
  if (step.kind == MembershipStep::Kind::Change) carry_out(step);
}

void MembershipDuty::raise_level(const MembershipView& view) {
  if (raising_ || !parts_.host.serves()) return;
  const auto raise = next_level(view, parts_.state(), options_.command_level_max);
  if (!raise) return;
  raising_ = true;
  parts_.propose(model::make_command(*raise), [this, level = raise->level](const Result<Bytes>& result) {
    raising_ = false;
    if (status_of(result).ok()) LOG_INFO("raised the cluster's command level, now that all servers support it", {"level", level});
  });
}

void MembershipDuty::carry_out(const MembershipStep& step) {
  under_way_ = true;
  const std::uint64_t server = step.change.server.value();
  const std::string_view verb = verb_of(step.change.kind);
  parts_.host.change_members(step.change, [this, server, verb](const Result<raft::LogPosition>& result) {
    under_way_ = false;
    if (!result.ok()) {
      LOG_INFO("Raft configuration change failed and will be retried", {"change", verb}, {"server", server}, {"why", result.error()});
      return;
    }
    changes_.with({verb}).add();
    LOG_INFO("Raft configuration changed", {"change", verb}, {"server", server}, {"index", result->index});
  });
}

void MembershipDuty::hand_over() {
  if (parts_.loop.now() < hand_over_after_) return;
  under_way_ = true;
  if (held_back_.empty()) LOG_INFO("this server was removed from the cluster and is transferring leadership");
  parts_.host.hand_over([this](const Status& status) { on_handed_over(status); });
}

void MembershipDuty::on_handed_over(const Status& status) {
  under_way_ = false;
  if (!parts_.host.is_leader()) return;
  hand_over_after_ = parts_.loop.now() + hand_over_backoff_.next();
  tell_held_back(status.ok() ? "it is the leader, and no other server took over" : status.error().message);
}

void MembershipDuty::answer_removals() {
  std::list<Removal> waiting = std::exchange(removals_, {});
  if (waiting.empty()) return;
  const bool leads = parts_.host.is_leader();
  const bool out = leads && is_out(view(), *waiting.front().server);  // all wait for the same one
  for (Removal& each : waiting) {
    if (!leads) {
      each.done(error(Code::Unavailable, "this server is no longer the leader"));
    } else if (out) {
      each.done(std::move(each.server));
    } else if (parts_.loop.now() >= each.deadline) {
      each.done(error(Code::Timeout, "the server is still in the Raft configuration: {}",
                      held_back_.empty() ? "the change is not committed yet" : held_back_));
    } else {
      removals_.push_back(std::move(each));
    }
  }
}

void MembershipDuty::tell_held_back(const std::string& why) {
  if (why == held_back_) return;
  held_back_ = why;
  if (!why.empty()) LOG_WARN("a departing server is still in the Raft configuration", {"why", why});
}

}  // namespace mesh::server
