// Tracks the topics of each watch stream, and divides every catalog change among them. It does no I/O.
#pragma once

#include "net/shared_bytes.h"
#include "server/rpc/watch_snapshot.h"

namespace mesh::server {

// Errors: Invalid.
[[nodiscard]] Status check_topics(std::span<const model::Topic> topics);

class TopicRouter {
 public:
  using StreamId = std::uint64_t;
  using Deliveries = std::vector<std::pair<StreamId, net::SharedBytes>>;

  explicit TopicRouter(const model::Catalog& catalog);

  // Both return a snapshot of only the tables and topics that the agent lacks.
  [[nodiscard]] WatchSnapshot::Plan add(StreamId stream, const model::WatchRequest& request);
  [[nodiscard]] WatchSnapshot::Plan set_topics(StreamId stream, std::vector<model::Topic> topics);
  void remove(StreamId stream);

  // `delta` is the message for complete replicas, and `catalog` its result. The rows of each topic are
  // encoded once, and streams with the same affected topics share a message.
  [[nodiscard]] Deliveries route(const model::WatchMessage& delta, const model::Catalog& catalog);

  [[nodiscard]] std::vector<model::TableHash> table_hashes() const;

 private:
  using Shares = std::map<model::Topic, Bytes>;

  void plan_tables(const model::WatchRequest& request, bool with_addresses, WatchSnapshot::Plan& plan) const;
  void derive(std::string_view node_id);
  void derive_all();
  [[nodiscard]] Deliveries combine(const model::WatchMessage& common, const Shares& shares) const;

  model::Catalog catalog_;
  model::Catalog derived_;
  bool derives_addresses_ = false;  // from the first subscription to them
  std::map<StreamId, model::TopicSet> topics_;
  std::map<model::Topic, std::set<StreamId>> streams_;
};

}  // namespace mesh::server
