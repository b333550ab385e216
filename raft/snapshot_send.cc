// A leader's side of snapshot transfers. Chunks are pipelined within a window, and acknowledgments are cumulative.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "raft/node.h"

namespace mesh::raft {

// A state that is lost, or that others doubt, is not handed on.
void Node::begin_snapshot(Progress& progress, Index at_least) {
  if (progress.sending() != nullptr) return;
  if (state_lost_ || state_disputed()) return progress.pause_sending(now_ + options_.retry_interval);
  const SnapshotId id(next_snapshot_id_++);
  progress.begin_sending(id);
  actions_.snapshots.push_back(OpenSnapshot{id, std::max(at_least, log_.base().index)});
}

std::pair<ServerId, Progress*> Node::snapshot_owner(SnapshotId id) {
  if (LeaderState* leader = leading()) {
    for (auto& [server, progress] : leader->followers) {
      const Sending* sending = progress.sending();
      if (sending != nullptr && sending->id == id && sending->phase != Sending::Phase::Pausing)
        return {server, &progress};
    }
  }
  return {kNoServer, nullptr};
}

void Node::on(SnapshotOpened event) {
  const auto [server, progress] = snapshot_owner(event.id);
  if (progress == nullptr || progress->sending()->phase != Sending::Phase::Opening) return;
  if (event.applied < log_.base().index) return pause_snapshot(*progress);
  CHECK(event.applied <= handed_, "a snapshot of {}, handed out {}", event.applied.value(), handed_.value());
  const auto& in_force = history_.at(event.applied);
  Sending& sending = *progress->sending();
  sending.base = {{event.applied, log_.term_at(event.applied)}, in_force.configuration, in_force.index};
  sending.phase = Sending::Phase::Reading;
  actions_.snapshots.push_back(ReadSnapshot{event.id});
}

void Node::on(SnapshotRead event) {
  const auto [server, progress] = snapshot_owner(event.id);
  if (progress == nullptr || progress->sending()->phase != Sending::Phase::Reading) return;
  CHECK(event.data.size() <= kSnapshotChunkBytesMax, "a chunk of {} bytes", event.data.size());
  Sending& sending = *progress->sending();
  sending.checksum = snapshot_checksum(sending.checksum, event.data);
  sending.unacknowledged.push_back({.snapshot = sending.id.value(),
                                    .base = sending.base,
                                    .sequence = sending.sequence++,
                                    .last = event.last,
                                    .data = std::move(event.data),
                                    .checksum = sending.checksum});
  sending.phase = Sending::Phase::Waiting;
  if (sending.unacknowledged.size() == 1) {
    send_chunk(server, *progress);
  } else if (!sending.lossy) {
    send(server, sending.unacknowledged.back());
  }
  read_ahead(sending);
}

// Chunk 0 goes alone, because a follower rejects chunks of a transfer that it does not know.
void Node::read_ahead(Sending& sending) {
  const std::deque<SnapshotChunk>& out = sending.unacknowledged;
  if (sending.phase != Sending::Phase::Waiting || out.size() >= kSnapshotWindowChunks) return;
  if (!out.empty() && (out.back().last || out.front().sequence == 0)) return;
  sending.phase = Sending::Phase::Reading;
  actions_.snapshots.push_back(ReadSnapshot{sending.id});
}

void Node::send_chunk(ServerId id, Progress& progress) {
  progress.sending()->retry_at = now_ + options_.retry_interval;
  send(id, progress.sending()->unacknowledged.front());
}

void Node::handle(const Message& message, const SnapshotResponse& response) {
  Progress* progress = admit_follower(message.from, response.repair_nonce);
  if (progress == nullptr) return;
  if (response.progress == SnapshotProgress::Installed) {
    if (!CONTAIN(response.index <= log_.last().index, "server {} installed {} of {}", message.from.value(),
                 response.index.value(), log_.last().index.value()))
      return;
    progress->accepted(response.index);
    const Sending* done = progress->sending();
    if (done == nullptr) return;
    // An answer to an earlier transfer ends this one only if the log reaches back far enough by now.
    if (done->id.value() != response.snapshot && progress->match() < log_.base().index) return;
    close_snapshot(*progress);
    progress->end_sending();
    progress->begin_probe(progress->match() + 1);
    return;
  }
  Sending* sending = progress->sending();
  if (sending == nullptr || sending->id.value() != response.snapshot || sending->unacknowledged.empty()) return;
  if (response.progress == SnapshotProgress::Restart) return pause_snapshot(*progress);
  // The last chunk stays until the snapshot is installed.
  const auto stored = [&](const SnapshotChunk& chunk) { return chunk.sequence <= response.sequence && !chunk.last; };
  if (std::erase_if(sending->unacknowledged, stored) == 0) return;
  sending->retry_at = sending->unacknowledged.empty() ? kNever : now_ + options_.retry_interval;
  if (sending->lossy && !sending->unacknowledged.empty()) send_chunk(message.from, *progress);
  read_ahead(*sending);
}

// Gives the attempt up; another begins after a while, with a newer snapshot.
void Node::pause_snapshot(Progress& progress) {
  close_snapshot(progress);
  progress.pause_sending(now_ + options_.retry_interval);
}

void Node::close_snapshot(Progress& progress) {
  const Sending* sending = progress.sending();
  if (sending != nullptr && sending->phase != Sending::Phase::Pausing)
    actions_.snapshots.push_back(CloseSnapshot{sending->id});
}

void Node::check_snapshot_timers() {
  for (auto& [id, progress] : leading()->followers) {
    const Sending* sending = progress.sending();
    if (sending == nullptr || now_ < sending->retry_at) continue;
    if (!sending->unacknowledged.empty()) {
      progress.sending()->lossy = true;
      send_chunk(id, progress);
    } else {
      progress.end_sending();
    }
  }
}

}  // namespace mesh::raft
