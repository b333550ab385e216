#include "tests/sim/adversary.h"

#include "tests/sim/outcome.h"
#include "tests/sim/raft_checker.h"

namespace mesh::sim {
namespace {

constexpr Duration kElectionTimeout = raft::CoreOptions{}.election_timeout;
constexpr std::size_t kArchivedMax = 8;  // per link and message type

bool is_about_election(const raft::Message& message) {
  return std::holds_alternative<raft::VoteRequest>(message.body) ||
         std::holds_alternative<raft::VoteResponse>(message.body);
}

bool is_about_repair(const raft::Message& message) { return repair_nonce(message).value_or(0) != 0; }

}  // namespace

bool Adversary::intercept(const raft::Message& message) {
  if (focus_ == Focus::None) return false;
  check_lease_promise(message);
  if (loses_final_ack(message)) return true;
  archive(message);
  const HostId from = host_of(message.from), to = host_of(message.to);
  const bool fragile = is_about_election(message) || is_about_repair(message);
  if (one_in(fragile ? 4 : 50)) replay(to, from);
  if (fragile && one_in(4)) replay(from, to);
  if (focus_ == Focus::Elections) disturb_election(message);
  if (focus_ == Focus::Repair) disturb_repair(message);
  if (!fragile || !one_in(is_about_election(message) ? 4 : 12)) return false;
  send_later(message, kElectionTimeout * (one_in(3) ? 5 : 1));
  return true;
}

void Adversary::on_leader(HostId host) {
  if (focus_ == Focus::None) return;
  within(kElectionTimeout * (focus_ == Focus::Elections ? 2 : 20), [this, host] {
    if (!target_.leads(host)) return;
    isolate(host);
    if (one_in(2)) target_.propose_many(host);  // a long tail that the next leader will truncate
  });
}

void Adversary::on_truncated(HostId host) {
  if (focus_ == Focus::Repair)
    within(milliseconds(20), [this, host] { restart(host, Damage::LastTruncation); });
}

void Adversary::on_repairing(HostId host) {
  if (focus_ != Focus::Repair || !one_in(10)) return;
  switch (rng_.below(5)) {
    case 0:
      return isolate(target_.likely_leader());
    case 1:
      return within(milliseconds(1), [this] { target_.transfer_leadership(); });
    case 2:
      return restart(target_.likely_leader());
    default:
      return restart(host);
  }
}

// Frequent messages are sampled, so that the archive reaches back over several terms.
void Adversary::archive(const raft::Message& message) {
  Archive& kept = archives_[{host_of(message.from), host_of(message.to)}]
                           [{message.body.index(), is_about_repair(message)}];
  if (!is_about_election(message) && queue_.now() - kept.sampled_at < kElectionTimeout / 3) return;
  kept.sampled_at = queue_.now();
  kept.messages.push_back(message);
  if (kept.messages.size() > kArchivedMax) kept.messages.pop_front();
}

void Adversary::replay(HostId from, HostId to) {
  // Replayed messages draw responses, which trigger more replays. Without a pause that never ends.
  if (queue_.now() < next_replay_) return;
  next_replay_ = queue_.now() + milliseconds(5);
  for (const auto& [type, kept] : archives_[{from, to}]) {
    if (!kept.messages.empty()) send_later(kept.messages[rng_.below(kept.messages.size())], milliseconds(2));
  }
}

void Adversary::send_later(const raft::Message& message, Duration delay_max) {
  within(delay_max, [this, message] {
    const HostId from = host_of(message.from), to = host_of(message.to);
    TRACE(queue_, "  {} -> {}, late: {}", from, to, raft::describe(message));
    network_.send(from, to, raft::encode_message(message));
  });
}

// A voter restarts just before it is asked, or just after it has voted.
void Adversary::disturb_election(const raft::Message& message) {
  // A follower that no longer hears the leader campaigns while the others still confirm its lease.
  if (std::holds_alternative<raft::Heartbeat>(message.body) && one_in(60))
    network_.cut(host_of(message.from), host_of(message.to));
  if (std::holds_alternative<raft::VoteRequest>(message.body) && one_in(8)) restart(host_of(message.to));
  const auto* vote = std::get_if<raft::VoteResponse>(&message.body);
  if (vote != nullptr && vote->granted && !vote->pre && one_in(4)) restart(host_of(message.from));
}

// A follower's log is corrupted, or the follower crashes while it writes the last entries of its repair.
void Adversary::disturb_repair(const raft::Message& message) {
  if (std::holds_alternative<raft::HeartbeatResponse>(message.body) && one_in(60))
    restart(host_of(message.from), Damage::Anywhere);
  const auto* append = std::get_if<raft::AppendRequest>(&message.body);
  if (append == nullptr || append->repair.nonce == 0 || append->previous.index >= append->repair.through)
    return;
  if (append->previous.index + append->entries.size() >= append->repair.through && one_in(3))
    restart(host_of(message.to));
}

// In half of all repairs, the leader never receives the acknowledgement of the last entry.
bool Adversary::loses_final_ack(const raft::Message& message) {
  const std::uint64_t nonce = repair_nonce(message).value_or(0);
  if ((nonce & 2) == 0) return false;
  if (const auto* append = std::get_if<raft::AppendRequest>(&message.body))
    repair_ends_[nonce] = append->repair.through;
  const auto* response = std::get_if<raft::AppendResponse>(&message.body);
  const auto end = repair_ends_.find(nonce);
  if (response == nullptr || response->rejected || end == repair_ends_.end()) return false;
  return response->index >= end->second;
}

// Checked here because only focused runs are certain to have no clock jumps.
void Adversary::check_lease_promise(const raft::Message& message) {
  const HostId host = host_of(message.from);
  const auto* heartbeat = std::get_if<raft::HeartbeatResponse>(&message.body);
  if (heartbeat != nullptr && heartbeat->round != 0)
    promised_until_[host] = queue_.now() + kElectionTimeout * 9 / 10;
  const auto* vote = std::get_if<raft::VoteResponse>(&message.body);
  if (vote != nullptr && vote->pre && vote->granted && queue_.now() < promised_until_[host]) {
    violation("server {} supports an election during the lease that it confirmed", host);
  }
}

void Adversary::restart(HostId host, Damage damage) {
  within(one_in(2) ? Duration(0) : milliseconds(5), [this, host, damage] {
    if (!target_.up(host)) return;
    TRACE(queue_, "adversary: restarts {}", host);
    target_.crash(host, one_in(2));
    if (damage == Damage::LastTruncation) target_.rot_truncation(host);
    if (damage == Damage::Anywhere) target_.rot(host);
    target_.start(host);
  });
}

void Adversary::isolate(HostId host) {
  TRACE(queue_, "adversary: isolates {}", host);
  for (HostId other = 0; other < target_.servers(); ++other) {
    if (other == host) continue;
    network_.cut(host, other);
    network_.cut(other, host);
  }
  within(kElectionTimeout * 4, [this] { network_.mend_all(); });
}

void Adversary::within(Duration delay_max, UniqueFunction<void()> action) {
  queue_.after(rng_.between(Duration(0), delay_max), [this, run = std::move(action)]() mutable {
    if (focus_ != Focus::None) run();
  });
}

}  // namespace mesh::sim
