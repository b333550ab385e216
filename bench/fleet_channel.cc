#include "bench/fleet_channel.h"

#include "base/check.h"
#include "model/catalog/catalog_loader.h"
#include "model/policy/rollout.h"
#include "model/rpc/protocol.h"
#include "model/telemetry/traffic_history.h"

namespace mesh::bench {
namespace {

// Other hosts' changes reach the agent only often enough to show that the stream is alive.
constexpr Duration kUnrelatedDeltaPause = seconds(1);

// It changes whenever the real table does, which makes the agent report its policy.
model::RowChange acl_stand_in(std::uint64_t hash) {
  model::AclObject token;
  token.kind = model::AclKind::Token;
  token.id = "stand-in";
  token.modify_index = hash;
  return {model::kTableAcl, model::acl_key(token.kind, token.id), encode(token)};
}

Bytes with_real_policy_hash(ByteView request, const ThinReplica& replica) {
  auto report = decode<model::RolloutReport>(request).value();
  report.index = replica.catalog.index();
  report.hash = model::policy_hash(replica.catalog) - replica.catalog.table_hash(model::kTableAcl) +
                model::hash_in(replica.hashes, model::kTableAcl);
  return encode(report);
}

}  // namespace

model::Catalog catalog_with_node_names(std::size_t count) {
  model::Catalog catalog;
  for (std::size_t i = 0; i < count; ++i) {
    const std::string name = fmt::format("placeholder-{}", i);
    const Status added = catalog.change({model::kTableNodeNames, name, encode(model::NodeName{name})}, 0);
    CHECK(added.ok(), "a node name does not decode");
  }
  return catalog;
}

class ThinChannel::Watch final : public net::RpcStream, private net::RpcStreamObserver {
 public:
  Watch(ThinChannel& channel, model::WatchRequest request, net::RpcStreamObserver& observer)
      : channel_(channel),
        replica_(channel.parts_.replica),
        observer_(observer),
        topics_(channel.parts_.topics(replica_.catalog)) {
    request.shares_catalog = false;
    request.known_index = replica_.catalog.index();
    request.known_hashes = replica_.hashes;
    request.topics.assign(topics_.begin(), topics_.end());
    request.known_topics.clear();
    for (const auto& [topic, hash] : replica_.topic_hashes) request.known_topics.push_back({topic, hash});
    stream_ = channel.parts_.servers.open({model::kWatchPath}, encode(request), *this);
  }

  bool send(net::SharedBytes message) override { return stream_->send(std::move(message)); }
  void end_sending() override { stream_->end_sending(); }
  void pause() override { stream_->pause(); }
  void resume() override { stream_->resume(); }

 private:
  // The observer may destroy this object.
  void on_message(ByteView bytes) override {
    auto message = decode<model::WatchMessage>(bytes);
    const Result<bool> concerns_agent = message.ok() ? take(*message) : message.error();
    if (!concerns_agent.ok()) return observer_.on_end(concerns_agent.error());
    if (!*concerns_agent) return;
    forwarded_at_ = channel_.parts_.loop.now();
    channel_.catalog_->change([this](model::Catalog& shared) { shared = replica_.catalog; });
    model::WatchMessage heartbeat;
    heartbeat.index = message->index;
    heartbeat.leader_contact = message->leader_contact;
    heartbeat.notice = notice_;
    heartbeat.member_changed = message->member_changed;
    observer_.on_message(encode(heartbeat));
  }
  void on_end(Status status) override { observer_.on_end(std::move(status)); }

  // Returns whether the agent has to hear of it.
  Result<bool> take(model::WatchMessage& message) {
    std::erase_if(message.rows, [this](const model::RowChange& row) { return !is_stored(row); });
    if (message.kind == model::WatchKind::SnapshotBegin) {
      for (const model::TableId table : {model::kTableNodeNames, model::kTableAcl})
        message.kept_tables.push_back({table, 0});
      snapshot_.emplace(replica_.catalog, message.index, message.kept_tables);
      return false;
    }
    if (message.kind == model::WatchKind::SnapshotRows) {
      MESH_TRY_STATUS(snapshot_.value().add(message.rows));
      return false;
    }
    const std::uint64_t before = replica_.catalog.hash();
    if (message.kind == model::WatchKind::SnapshotEnd) MESH_TRY_STATUS(end_snapshot());
    MESH_TRY_STATUS(take_changes(message));
    return message.kind != model::WatchKind::Delta || replica_.catalog.hash() != before ||
           channel_.parts_.loop.now() >= forwarded_at_ + kUnrelatedDeltaPause;
  }

  [[nodiscard]] bool is_stored(const model::RowChange& row) const {
    const std::string& node_id = channel_.parts_.node_id;
    for (const model::TableId table :
         {model::kTableNodeNames, model::kTableNames, model::kTableAcl, model::kTableRemovals})
      if (row.table_id == table) return false;
    if (row.table_id == model::kTableTopics) return row.key == model::Topic::node(node_id).key;
    return model::descriptor_of(row.table_id).audience == model::Audience::Agents ||
           model::node_of_key(row.key) == node_id;
  }

  // The first snapshot names the servers, whose nodes are topics too.
  Status end_snapshot() {
    MESH_TRY(next, std::exchange(snapshot_, std::nullopt).value().finish());
    replica_.catalog = std::move(next);
    replica_.topic_hashes.clear();
    model::TopicSet topics = channel_.parts_.topics(replica_.catalog);
    if (topics == topics_) return {};
    topics_ = std::move(topics);
    model::WatchUpdate update;
    update.topics.assign(topics_.begin(), topics_.end());
    (void)stream_->send(std::make_shared<const Bytes>(encode(update)));
    return {};
  }

  Status take_changes(model::WatchMessage& message) {
    const auto has_changed = [&](model::TableId table) {
      return model::hash_in(message.hashes, table) != model::hash_in(replica_.hashes, table);
    };
    if (has_changed(model::kTableIntentions)) replica_.intentions_changed_at = channel_.parts_.loop.now();
    if (has_changed(model::kTableAcl))
      message.rows.push_back(acl_stand_in(model::hash_in(message.hashes, model::kTableAcl)));
    for (const model::RowChange& row : message.rows)
      MESH_TRY_STATUS(replica_.catalog.change(row, message.index));
    replica_.catalog.advance(std::max(message.index, replica_.catalog.index()));
    replica_.hashes = std::move(message.hashes);
    for (const model::TopicHash& sent : message.topic_hashes) replica_.topic_hashes[sent.topic] = sent.hash;
    if (message.kind != model::WatchKind::Delta) notice_ = std::move(message.notice);
    return {};
  }

  ThinChannel& channel_;
  ThinReplica& replica_;
  net::RpcStreamObserver& observer_;
  model::TopicSet topics_;
  std::optional<model::CatalogLoader> snapshot_;
  std::optional<model::ServerNotice> notice_;
  MonoTime forwarded_at_{};
  std::unique_ptr<net::RpcStream> stream_;
};

// Concatenated messages decode as one, with their lists appended.
std::unique_ptr<net::RpcCall> ThinChannel::call(net::RpcMethod method, Bytes request, MonoTime deadline,
                                                OnReply on_reply) {
  if (parts_.servers.state().connected) {
    if (method.path == model::kTrafficReportPath) request.insert(0, parts_.traffic);
    if (method.path == model::kRolloutReportPath) request = with_real_policy_hash(request, parts_.replica);
  }
  return parts_.servers.call(method, std::move(request), deadline, std::move(on_reply));
}

std::unique_ptr<net::RpcStream> ThinChannel::open(net::RpcMethod method, Bytes request,
                                                  net::RpcStreamObserver& observer) {
  // Without a connection it fails locally, twice a second for each host, so that must be cheap.
  if (method.path != model::kWatchPath || !parts_.servers.state().connected)
    return parts_.servers.open(method, std::move(request), observer);
  return std::make_unique<Watch>(*this, decode<model::WatchRequest>(request).value(), observer);
}

}  // namespace mesh::bench
