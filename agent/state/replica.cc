#include "agent/state/replica.h"

#include <algorithm>

#include "base/telemetry/log.h"
#include "base/mutant.h"
#include "model/catalog/topic_changes.h"
#include "model/problems/reverted_servers.h"
#include "net/loop/loop.h"

namespace mesh::agent {
namespace {

Status verify_replica(const model::Catalog& catalog, const model::WatchMessage& message) {
  const auto matches = [&](const model::TopicHash& sent) { return catalog.holds(sent.topic) && catalog.topic_hash(sent.topic) == sent.hash; };
  const bool same_topics = message.kind != model::WatchKind::SnapshotEnd || message.topic_hashes.size() == catalog.topic_count();
  if (same_topics && catalog.agrees_with(message.hashes) && std::ranges::all_of(message.topic_hashes, matches)) return {};
  return error(Code::Corrupt, "the catalog replica differs from the server's catalog at index {}", message.index);
}

}  // namespace

Replica::Replica(net::Loop& loop, net::RpcChannel& channel, Rng rng, std::string node_id,
                 UniqueFunction<void()> on_change)
    : loop_(loop),
      channel_(channel),
      rng_(std::move(rng)),
      node_id_(std::move(node_id)),
      on_change_(std::move(on_change)),
      update_(loop, [this] { send_topics(); }),
      retry_(loop, [this] { subscribe(); }),
      silence_(loop, [this] {
        drop_stream(error(Code::Timeout, "no message from the server for {} s",
                          duration_cast<seconds>(kReplicaSilenceMax).count()));
      }) {}

Replica::~Replica() = default;

void Replica::restore(model::Catalog catalog, MonoTime fresh_at) {
  catalog_ = std::move(catalog);
  news_.index = restored_index_ = catalog_.index();
  fresh_at_ = fresh_at;
  ready_ = true;
}

void Replica::start() {
  told_at_ = loop_.now();
  subscribe();
}

void Replica::subscribe() {
  model::WatchRequest request;
  request.version = model::kWatchVersion;
  request.node_id = node_id_;
  if (ready_ && !distrust_) {
    request.known_index = catalog_.index();
    request.known_hashes = catalog_.table_hashes();
    for (const model::Topic& topic : catalog_.topics()) request.known_topics.push_back({topic, catalog_.topic_hash(topic)});
  }
  if (!distrust_) request.known_index = std::max(request.known_index, index_floor_);
  request.shares_catalog = shared_ != nullptr;
  request.reads_notices = true;
  awaits_notice_ = true;
  moving_ = false;
  if (wanted_topics_) sent_topics_ = wanted_topics_();
  request.topics.assign(sent_topics_.begin(), sent_topics_.end());
  topics_stale_ = false;
  loading_ = true;
  sent_index_ = 0;
  stream_generation_ = channel_.generation();
  stream_ = channel_.open({model::kWatchPath}, encode(request), *this);
  silence_.start_after(kReplicaSilenceMax);
}

void Replica::topics_changed() {
  topics_stale_ = static_cast<bool>(wanted_topics_);
  schedule_update();
}

// A server that ignored our topics closes the stream when it starts to use them.
void Replica::schedule_update() {
  if (topics_stale_ && connected_ && !loading_ && (catalog_.is_partial() || sent_topics_.empty()))
    update_.start_at(std::max(next_update_, loop_.now()));
}

void Replica::send_topics() {
  topics_stale_ = false;
  model::TopicSet topics = wanted_topics_();
  next_update_ = loop_.now() + kTopicUpdatePause * static_cast<int>(topics.empty() ? model::kTopicsMax : topics.size());
  if (topics == sent_topics_) return;
  if (topics.empty() || sent_topics_.empty()) return subscribe();
  sent_topics_ = std::move(topics);
  loading_ = true;
  (void)stream_->send(std::make_shared<const Bytes>(encode(model::WatchUpdate{{sent_topics_.begin(), sent_topics_.end()}, 0})));
}

void Replica::await_index(std::uint64_t index) {
  awaited_index_ = std::max(awaited_index_, index);
  send_awaited_index();
}

// One request is in flight at a time.
void Replica::send_awaited_index() {
  if (!connected_ || !catalog_.is_partial() || awaited_index_ <= catalog_.index() || sent_index_ > catalog_.index()) return;
  sent_index_ = awaited_index_;
  (void)stream_->send(std::make_shared<const Bytes>(encode(model::WatchUpdate{{}, sent_index_})));
}

void Replica::on_message(ByteView bytes) {
  auto message = decode<model::WatchMessage>(bytes);
  Status status = message.ok() ? take(std::move(message).value()) : Status(std::move(message).error());
  if (!status.ok()) return drop_stream(status.error());
  // Waiting for the old connection to close would look like an outage of the servers.
  moving_ = false;
  if (!snapshot_ && stream_generation_ != channel_.generation()) {
    subscribe();
    moving_ = true;
    return;
  }
  silence_.start_after(kReplicaSilenceMax);
}

Status Replica::take(model::WatchMessage message) {
  const Duration leader_contact = message.leader_contact;
  take_notice(message);
  const bool complete = message.kind != model::WatchKind::SnapshotBegin && message.kind != model::WatchKind::SnapshotRows;
  switch (message.kind) {
    case model::WatchKind::SnapshotBegin:
      snapshot_.emplace(MESH_MUTANT(WatchServerBehind) ? model::Catalog() : catalog_, message.index, message.kept_tables);
      snapshot_bytes_ = 0;
      break;
    case model::WatchKind::SnapshotRows: MESH_TRY_STATUS(take_snapshot_rows(message)); break;
    case model::WatchKind::SnapshotEnd: MESH_TRY_STATUS(take_snapshot_end(message)); break;
    case model::WatchKind::Delta: MESH_TRY_STATUS(take_delta(std::move(message))); break;
    case model::WatchKind::Heartbeat: MESH_TRY_STATUS(take_heartbeat(message)); break;
  }
  if (!complete) return {};
  connected_ = true;
  failure_.reset();
  loading_ = loading_ && catalog_.is_partial();  // a complete replica resumes without a snapshot
  backoff_ = kReplicaRetryMin;
  fresh_at_ = loop_.now() - leader_contact;
  news_.index = catalog_.index();
  schedule_update();
  send_awaited_index();
  on_change_();
  return {};
}

void Replica::take_notice(const model::WatchMessage& message) {
  if (message.kind != model::WatchKind::Heartbeat && message.kind != model::WatchKind::SnapshotEnd) return;
  if (std::exchange(awaits_notice_, false) || message.member_changed) ++news_.member_revision;
  news_.notice = message.notice;
  channel_.set_ping_intervals(watch_channel_pings(heartbeat_interval()));
}

Status Replica::take_heartbeat(const model::WatchMessage& message) {
  const std::uint64_t index = std::max(message.index, catalog_.index());
  if (shared_ == nullptr) {
    MESH_TRY_STATUS(verify_replica(catalog_, message));
  } else {
    catalog_ = shared_->read([](const model::Catalog& current) { return current; });
    catalog_.raise_index_floor(restored_index_);
    ready_ = true;
  }
  if (index > catalog_.index()) catalog_.advance(index);
  return {};
}

Status Replica::take_delta(model::WatchMessage message) {
  MESH_TRY(next, apply_delta(catalog_, {message.index, std::move(message.rows)}));
  MESH_TRY_STATUS(verify_replica(next, message));
  catalog_ = std::move(next);
  return {};
}

Status Replica::take_snapshot_rows(const model::WatchMessage& message) {
  if (!snapshot_) return error(Code::Corrupt, "rows arrived outside a snapshot");
  for (const auto& row : message.rows) snapshot_bytes_ += row.key.size() + (row.value ? row.value->size() : 0);
  if (snapshot_bytes_ > kReplicaBytesMax) {
    backoff_ = kReplicaRetryMax;
    return error(Code::Overloaded, "the catalog exceeds the agent's limit of {} MiB", kReplicaBytesMax >> 20);
  }
  return snapshot_->add(message.rows);
}

Status Replica::take_snapshot_end(const model::WatchMessage& message) {
  if (!snapshot_) return error(Code::Corrupt, "a snapshot ended that had not begun");
  MESH_TRY(next, std::exchange(snapshot_, std::nullopt)->finish());
  MESH_TRY_STATUS(verify_replica(next, message));
  catalog_ = std::move(next);
  distrust_ = false;
  loading_ = false;
  ready_ = true;
  return {};
}

void Replica::on_end(Status status) {
  // The new server may have been a moment behind the old one. It catches up before it rejects a stream.
  if (moving_ && !status.ok() && status.error().code == Code::Unavailable) return subscribe();
  drop_stream(status.ok() ? error(Code::Unavailable, "the server closed the stream") : status.error());
}

void Replica::drop_stream(const Error& why) {
  const bool unreached = !connected_ && why.code == Code::Unavailable;
  if (why.code == Code::Conflict) {
    LOG_INFO("resubscribing to the catalog", {"why", why.message});
  } else if (!unreached || loop_.now() - told_at_ >= kReplicaRetryMax) {
    LOG_WARN("catalog watch failed; resubscribing", {"why", why}, {"index", catalog_.index()});
    told_at_ = loop_.now();
  }
  if (why.code == Code::Corrupt) distrust_ = true;
  const bool was_ahead = failure_ && failure_->code == model::kServersRevertedCode;
  const bool announce = std::exchange(connected_, false) || was_ahead || why.code == model::kServersRevertedCode;
  failure_ = why;
  news_.notice.reset();
  channel_.set_ping_intervals({});
  silence_.stop();
  update_.stop();
  snapshot_.reset();
  stream_.reset();
  retry_.start_after(rng_.between(backoff_ / 2, backoff_));
  backoff_ = std::min(backoff_ * 2, unreached ? kReplicaUnreachedRetryMax : kReplicaRetryMax);
  if (announce) on_change_();
}

}  // namespace mesh::agent
