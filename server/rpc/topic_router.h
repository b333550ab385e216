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

  static constexpr std::size_t kJournalBytesMax = std::size_t{8} << 20;

  explicit TopicRouter(const model::Catalog& catalog, std::size_t journal_bytes_max = kJournalBytesMax);

  // Extends the address index by about `rows_max` nodes and instances. Returns true once it is complete,
  // which it must be before a stream subscribes to it.
  [[nodiscard]] bool index_addresses(std::size_t rows_max);

  // Both return a snapshot of only the tables and topics that the agent lacks.
  [[nodiscard]] WatchSnapshot::Plan add(StreamId stream, const model::WatchRequest& request);
  [[nodiscard]] WatchSnapshot::Plan set_topics(StreamId stream, std::vector<model::Topic> topics);
  void remove(StreamId stream);
  [[nodiscard]] bool has(StreamId stream) const { return topics_.contains(stream); }

  // `delta` is the message for complete replicas, and `catalog` its result. The rows of each topic are
  // encoded once, and streams with the same affected topics share a message.
  [[nodiscard]] Deliveries route(const model::WatchMessage& delta, const model::Catalog& catalog);

  [[nodiscard]] std::vector<model::TableHash> table_hashes() const;

 private:
  using Shares = std::map<model::Topic, Bytes>;

  void plan_tables(const std::vector<model::TableHash>& known, bool is_partial, const model::TopicSet& topics,
                   WatchSnapshot::Plan& plan) const;
  [[nodiscard]] bool plan_resumption(const model::WatchRequest& request, WatchSnapshot::Plan& plan) const;
  void record_tables(std::span<const model::RowChange> rows, const model::Catalog& before);
  void unsubscribe(StreamId stream, const model::Topic& topic);
  void derive(std::string_view node_id);
  [[nodiscard]] Deliveries combine(const model::WatchMessage& common, const Shares& shares) const;

  model::Catalog catalog_;
  model::Catalog derived_;
  bool derives_addresses_ = false;                     // from the first subscription to them
  std::optional<Bytes> next_to_index_{std::in_place};  // a node ID; none once the index is complete
  std::map<StreamId, model::TopicSet> topics_;
  std::map<model::Topic, std::set<StreamId>> streams_;
  TopicJournal journal_;
};

}  // namespace mesh::server
