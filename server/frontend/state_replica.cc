#include "server/frontend/state_replica.h"

namespace mesh::server {

StateReplica::StateReplica(net::Loop& loop, net::LoopRef raft_loop)
    : loop_(loop), raft_loop_(std::move(raft_loop)), turn_end_(loop, [this] { on_turn_end(); }) {
  queue_->notify = [this, rpc_loop = loop.ref()] { (void)rpc_loop.post([this] { catch_up(); }); };
}

void StateReplica::connect(StateFeed& feed, ReadService& observer) {
  feed_ = &feed;
  observer_ = &observer;
  catch_up();
}

RaftStatus StateReplica::status() const {
  if (!applying_) {
    queue_->contents.read([this](const FeedQueue::Contents& contents) {
      if (contents.steps.empty()) status_ = contents.status;
    });
  }
  return status_.as_of(loop_.now());
}

void StateReplica::catch_up() {
  if (std::exchange(applying_, true)) return;
  std::deque<FeedStep> steps;
  const auto [latest, announced] = queue_->contents.change(
      [&steps](FeedQueue::Contents& contents) {
        steps.swap(contents.steps);
        contents.bytes = 0;
        contents.notified = false;
        return std::pair(contents.status, std::exchange(contents.announced, 0));
      },
      Monitor<FeedQueue::Contents>::Wake::Nobody);
  // The observer sees the latest ages, but the index of each step.
  status_ = latest;
  for (; !steps.empty(); steps.pop_front()) apply(std::move(steps.front()));
  status_ = latest;
  if (observed_index_ < latest.raft.applied) {
    model::ChangeSet none;
    none.index = observed_index_ = latest.raft.applied;
    observer_->on_changes(none);
  }
  if (announced != 0) observer_->watches().announce(announced);
  applying_ = false;
}

void StateReplica::apply(FeedStep step) {
  state_ = std::move(step.state);
  if (step.kind == FeedStep::Kind::Lost) return observer_->on_state_lost();
  if (step.kind == FeedStep::Kind::Loaded) {
    status_.raft.applied = observed_index_ = state_.catalog().index();
    for (Service* other : others_) other->on_loaded();
    return observer_->on_loaded();
  }
  status_.raft.applied = observed_index_ = std::max(observed_index_, step.changes.index);
  for (Service* other : others_) other->on_changes(step.changes);
  observer_->on_changes(step.changes);
  if (step.missed_keys) observer_->recheck_keys();
}

// The reads of one turn share a request to the raft loop. Their callbacks stay here, because they own
// replies.
void StateReplica::read(model::ReadMode mode, MonoTime deadline, RaftHost::OnIndex on_index) {
  if (pending_reads_ >= LeaderCalls::kCallsMax)
    return on_index(
        error(Code::Overloaded, "too many pending reads (limit {}); retry later", LeaderCalls::kCallsMax));
  ++pending_reads_;
  queue_->wants_all = true;
  if (gathering_.empty()) loop_.defer([this] { send_reads(); });
  ReadBatch& batch = gathering_[{mode, deadline - loop_.now() < LeaderCalls::kHoldMax}];
  batch.deadline = std::max(batch.deadline, deadline);
  batch.callbacks.push_back(std::move(on_index));
}

void StateReplica::send_reads() {
  for (auto& [key, batch] : std::exchange(gathering_, {})) {
    const std::uint64_t id = ++last_batch_;
    auto on_result = [this, id, rpc_loop = loop_.ref()](Result<raft::Index> index) {
      (void)rpc_loop.post([this, id, result = std::move(index)] { finish_reads(id, result); });
    };
    (void)raft_loop_.post(
        [feed = feed_, mode = key.first, deadline = batch.deadline, done = std::move(on_result)]() mutable {
          feed->read(mode, deadline, std::move(done));
        });
    sent_.emplace(id, std::move(batch));
  }
}

void StateReplica::finish_reads(std::uint64_t id, const Result<raft::Index>& index) {
  catch_up();
  const auto batch = sent_.extract(id);
  pending_reads_ -= batch.mapped().callbacks.size();
  for (RaftHost::OnIndex& on_index : batch.mapped().callbacks) on_index(index);
}

void StateReplica::on_turn_end() {
  const bool waits = pending_reads_ != 0 || observer_->has_waiters();
  // The awaited index may have been applied before the raft loop saw the flag.
  if (!queue_->wants_all.exchange(waits) && waits) loop_.post([this] { catch_up(); });
}

}  // namespace mesh::server
