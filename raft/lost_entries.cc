// A follower that was reverted to an older copy of its data has an intact log, which lacks entries that it
// has acknowledged. The follower notices that from its leader's messages, and starts a repair. The leader
// notices a follower that applies nothing, which also covers releases that cannot tell, and hung disks.
#include <algorithm>
#include <variant>

#include "raft/node.h"

namespace mesh::raft {

// A heartbeat's commit index never exceeds what this server has acknowledged in this term.
void Node::check_acknowledged(const Heartbeat& heartbeat) {
  auto& follower = std::get<FollowerState>(role_);
  follower.acknowledged = std::max(follower.acknowledged, heartbeat.commit);
  follower.round = heartbeat.round;
  leader_commit_ = std::max(leader_commit_, heartbeat.commit);
  note_missing(log_.last().index + 1);
}

// The log lacks the leader's entry at `index`.
void Node::note_missing(Index index) {
  const auto& follower = std::get<FollowerState>(role_);
  if (damaged() || index > follower.acknowledged) return;
  // A snapshot that includes memory also reverts the generator, and the leader ignores a repeated nonce.
  damage_nonce_ = (rng_.next() + 2 * follower.round) | 1U;
  repair_through_.reset();
  outbox_.mark_damage();
  // The vote of this term may be lost too, and no other candidate may get a second one.
  if (hard_state_.vote == kNoServer) set_term(hard_state_.term, follower.leader);
}

// How far the log is known to equal the leader's. An older copy may end in entries that were replaced since.
Index Node::verified() const { return log_.last().term == hard_state_.term ? log_.last().index : matched_; }

void Node::note_backlog() {
  stalled_since_ = applied_ >= leader_commit_ ? kNever : std::min(stalled_since_, now_);
}

void Node::note_applied(Progress& progress, const HeartbeatResponse& response) {
  progress.note_applied(response.state.index, commit_, now_);
  if (response.state_wanted == Index{} && progress.sending() == nullptr)
    progress.doubt_match(now_, options_.retry_interval);
}

void Progress::note_applied(Index applied, Index commit, MonoTime now) {
  if (applied != applied_ || applied >= commit) advanced_at_ = now;
  applied_ = applied;
}

void Progress::doubt_match(MonoTime now, Duration patience) {
  if (applied_ >= match_ || now < std::max(advanced_at_, doubted_at_) + patience) return;
  doubted_at_ = now;
  doubted_ = true;
  begin_probe(match_ + 1);
}

}  // namespace mesh::raft
