// What a leader knows of one other server, and how much it may send to it. Pure; one thread.
//
//   Probe      the end of the common log is being looked for: one message at a time
//   Replicate  entries are sent ahead of their answers, within a window of messages and bytes
//
// Beside that a snapshot may be on its way (Sending): the log no longer reaches back to what the follower needs, or it has lost
// its state. Who lacks only that still gets entries, and they count: without them two servers of three could commit nothing.
//
// INVARIANT: match < next; in Replicate everything in (match, next) was sent.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <variant>
#include <vector>

#include "base/time.h"
#include "raft/event.h"
#include "raft/message.h"
#include "raft/options.h"
#include "raft/types.h"

namespace mesh::raft {

struct Probe {
  bool waiting = false;  // one message is out
  MonoTime sent_at{};
};

struct Replicate {
  struct Sent {
    Index last;
    std::uint64_t bytes = 0;
  };
  std::deque<Sent> window;  // without an answer, by index
  std::uint64_t window_bytes = 0;
};

inline constexpr std::size_t kSnapshotWindowChunks = 8;

struct Sending {
  enum class Phase : std::uint8_t {
    Pausing,  // the last attempt failed: begin again at retry_at
    Opening,  // the driver opens a snapshot
    Reading,  // the driver reads the next chunk
    Waiting,  // the window is full, or the last chunk has been read
  };
  Phase phase = Phase::Opening;
  SnapshotId id;
  LogBase base;  // from Reading on
  std::uint64_t sequence = 0;
  std::uint64_t checksum = 0;
  std::deque<SnapshotChunk> unacknowledged;  // the first is sent again at retry_at
  bool lossy = false;                        // a chunk timed out, so the rest go one at a time
  MonoTime retry_at = kNever;
};

class Progress {
 public:
  Progress(Index next, MonoTime now) : next_(next), heard_(now), advanced_at_(now), doubted_at_(now) {}

  [[nodiscard]] Index match() const { return match_; }
  [[nodiscard]] Index next() const { return next_; }
  // match as far as it may count for a commit: nothing while the follower's log is being repaired.
  [[nodiscard]] Index counted_match() const { return match_ < repair_.through ? Index{} : match_; }

  [[nodiscard]] bool probing() const { return std::holds_alternative<Probe>(state_); }
  [[nodiscard]] bool replicating() const { return std::holds_alternative<Replicate>(state_); }
  [[nodiscard]] const Sending* sending() const { return sending_ ? &*sending_ : nullptr; }  // null: no snapshot is
  [[nodiscard]] Sending* sending() { return sending_ ? &*sending_ : nullptr; }

  // May an append leave now?
  [[nodiscard]] bool has_room(const CoreOptions& options) const;
  // An append with entries through `last` (next - 1: none) left.
  void sent(Index last, std::uint64_t bytes, MonoTime now);

  // The follower holds everything through `index`. True if that is news.
  bool accepted(Index index);
  // The follower does not hold `refused`; the common log ends at `retry_after` at most. False if the answer is stale.
  bool rejected(Index refused, Index retry_after);
  // An answer to a heartbeat: a probe without an answer for `patience` may be sent again. True if answers to entries
  // may have been lost, so that the end of the log should be asked for; at most once in `patience`.
  [[nodiscard]] bool answered_heartbeat(MonoTime now, Duration patience);

  void begin_sending(SnapshotId id) {
    sending_ = Sending{};
    sending_->id = id;
  }
  void end_sending() { sending_.reset(); }
  // The snapshot is given up; the next attempt begins at `retry_at`.
  void pause_sending(MonoTime retry_at);
  // Back to looking for the end of the common log, which is `match` at least.
  void begin_probe(Index next);

  // Time, reads and lease.
  [[nodiscard]] MonoTime heard() const { return heard_; }
  // A silence of `gap` or more does not count as a stall.
  void hear(MonoTime now, Duration gap) {
    if (now - heard_ >= gap) advanced_at_ += now - heard_;
    heard_ = now;
  }
  [[nodiscard]] std::uint64_t round() const { return round_; }
  [[nodiscard]] MonoTime lease_from() const { return lease_from_; }  // when the round answered last was sent
  void answer_round(std::uint64_t round, MonoTime sent_at);

  // Repair of a damaged log. Decides whether an answer that carries `nonce` (0: undamaged) may be used, and notes a
  // nonce not seen before: then everything known of the follower is forgotten; `last` is the leader's last index.
  [[nodiscard]] bool admit(std::uint64_t nonce, Index last);
  [[nodiscard]] const Repair& repair() const { return repair_; }
  // An answer to heartbeat `round` says "not damaged". If the round was sent after the damage was noted, the follower
  // has ended the repair, though its acknowledgement of that may be lost: it again holds what it acknowledged before. It may
  // have been an earlier leader's repair, so `through` says nothing of what it holds; the next append asks.
  void note_whole(std::uint64_t round);
  std::uint64_t repair_round = 0;  // the last round sent when the damage was noted

  // What the follower has applied, by its last heartbeat response; `commit` is the leader's.
  void note_applied(Index applied, Index commit, MonoTime now);
  [[nodiscard]] Index applied() const { return applied_; }
  // How long it has responded without applying any of the committed entries that it lacks.
  [[nodiscard]] Duration stalled_for() const { return heard_ - advanced_at_; }
  // If it has not applied what it acknowledged for `patience`, probes whether it still holds that. A rejection then resets match.
  void doubt_match(MonoTime now, Duration patience);

  // Loading of entries that are only on disk.
  bool loading = false;
  MonoTime load_retry_at{};
  Index commit_sent;  // the highest commit index sent to it

  // Its state and its disk, as it told them.
  Burden burden = Burden::None;
  std::optional<bool> state_differs;  // from the leader's; none: not compared yet
  StateMark told;                     // the one that was compared
  StateMark refuted;                  // the same, once a majority is against it: sent with each heartbeat
  std::uint32_t command_level = 0;    // 0: not told

  void check_invariants() const;

 private:
  Index match_;
  Index next_;
  std::variant<Probe, Replicate> state_;
  std::optional<Sending> sending_;
  MonoTime heard_;
  Index applied_;
  MonoTime advanced_at_;
  MonoTime doubted_at_;
  bool doubted_ = false;
  MonoTime end_asked_at_{};  // when the end of its log was asked for, or the window began to fill
  std::uint64_t round_ = 0;
  MonoTime lease_from_ = MonoTime::min();
  Repair repair_;
  std::vector<std::uint64_t> retired_nonces_;
};

}  // namespace mesh::raft
