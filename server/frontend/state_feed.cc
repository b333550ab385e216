#include "server/frontend/state_feed.h"

#include <algorithm>

namespace mesh::server {
namespace {

constexpr Duration kLeaderTurnMax = seconds(1);  // a leader that is silent for longer has been replaced

bool changes_only_keys(const model::ChangeSet& changes) {
  bool has_keys = false;
  for (const model::RowChange& row : changes.rows) {
    if (model::is_catalog_table(row.table_id) || row.table_id == model::kTableMembers) return false;
    has_keys = has_keys || row.table_id == model::kTableKv;
  }
  return has_keys;
}

std::size_t memory_of_step(const model::ChangeSet& changes) {
  constexpr std::size_t kVersionBytes = 4096;  // roughly what a version does not share with the next
  std::size_t bytes = kVersionBytes;
  for (const model::RowChange& row : changes.rows)
    bytes += sizeof row + row.key.size() + (row.value ? row.value->size() : 0);
  return bytes;
}

}  // namespace

RaftStatus FeedStatus::as_of(MonoTime now) const {
  RaftStatus aged = raft;
  const Duration passed = std::max(now - at, Duration::zero());
  const bool still_leads = leads && (alone || passed < kLeaderTurnMax);
  if (!still_leads) aged.leader_contact += passed;
  if (!still_leads || aged.state_age != Duration::zero()) aged.state_age += passed;
  return aged;
}

template <class Change>
void StateFeed::publish(Change change) {
  const FeedStatus status{.raft = source_.status(),
                          .at = parts_.loop.now(),
                          .leads = parts_.host.is_leader(),
                          .alone = parts_.host.core().configuration().voters.size() == 1};
  const bool notifies = queue_->contents.change(
      [&](FeedQueue::Contents& contents) {
        const RaftStatus before = std::exchange(contents.status, status).raft;
        const bool is_news = change(contents) || (queue_->wants_all && before.applied != status.raft.applied);
        backlogged_ = contents.bytes > kFeedBytesMax / 4;
        return is_news && !std::exchange(contents.notified, true);
      },
      Monitor<FeedQueue::Contents>::Wake::Nobody);
  if (notifies) queue_->notify();
}

StateFeed::StateFeed(ServiceParts parts, std::shared_ptr<FeedQueue> queue)
    : parts_(std::move(parts)),
      source_(parts_.machine, parts_.host, parts_.calls),
      queue_(std::move(queue)),
      skip_timer_(parts_.loop, [this] { push_skipped(); }),
      turn_end_(parts_.loop, [this] { publish([](FeedQueue::Contents& /*contents*/) { return false; }); }) {}

void StateFeed::on_changes(const model::ChangeSet& changes) {
  const bool is_awaited = queue_->wants_all;
  if ((is_awaited && !backlogged_) || !changes_only_keys(changes))
    return push(FeedStep::Kind::Changed, changes);
  missed_keys_ = missed_keys_ || is_awaited;
  if (skip_timer_.deadline() == kNever) skip_timer_.start_after(kFeedSkipMax);
}

void StateFeed::push_skipped() {
  model::ChangeSet none;
  none.index = parts_.state().catalog().index();
  push(FeedStep::Kind::Changed, std::move(none));
}

void StateFeed::push(FeedStep::Kind kind, model::ChangeSet changes) {
  skip_timer_.stop();
  const std::size_t bytes = memory_of_step(changes);
  FeedStep step{kind, std::move(changes), kind == FeedStep::Kind::Lost ? State() : parts_.state(), bytes,
                std::exchange(missed_keys_, false)};
  std::deque<FeedStep> obsolete;  // freed outside the lock
  publish([&](FeedQueue::Contents& contents) {
    if (step.kind == FeedStep::Kind::Changed && contents.bytes > kFeedBytesMax) {
      step.kind = FeedStep::Kind::Loaded;
      step.changes = {};
    }
    if (step.kind != FeedStep::Kind::Changed) {
      obsolete.swap(contents.steps);
      contents.bytes = 0;
    }
    contents.bytes += step.bytes;
    contents.steps.push_back(std::move(step));
    return true;
  });
}

void StateFeed::announce(std::uint64_t index) {
  publish([index](FeedQueue::Contents& contents) {
    contents.announced = index;
    return true;
  });
}

void StateFeed::read(model::ReadMode mode, MonoTime deadline, RaftHost::OnIndex on_index) {
  source_.read(mode, deadline, [this, on_index = std::move(on_index)](Result<raft::Index> index) mutable {
    if (index.ok() && skip_timer_.deadline() != kNever) push_skipped();
    publish([](FeedQueue::Contents& /*contents*/) { return false; });
    on_index(std::move(index));
  });
}

}  // namespace mesh::server
