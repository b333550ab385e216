// Produces the messages of one snapshot on a watch stream, one at a time, from immutable catalog versions.
#pragma once

#include <deque>

#include "model/catalog/catalog.h"
#include "model/rpc/protocol.h"
#include "server/rpc/topic_journal.h"

namespace mesh::server {

class WatchSnapshot {
 public:
  struct Plan {
    model::Catalog catalog{};
    model::Catalog derived{};             // the source of derived tables
    std::deque<model::TableId> tables{};  // sent whole
    std::vector<model::Topic> added{};    // sent with their rows
    std::vector<model::Topic> removed{};
    std::vector<model::TableHash> kept{};  // tables that the agent already has
    std::vector<model::TableHash> hashes{};
    std::vector<model::TopicHash> topic_hashes{};
    MissedRows missed{};                   // sent first, as a delta
    std::vector<model::TopicHash> held{};  // the agent's topics after that delta
  };
  [[nodiscard]] static Plan complete(const model::Catalog& catalog);

  WatchSnapshot(Plan plan, std::uint64_t index) : plan_(std::move(plan)), index_(index) {}

  // A delta of the missed rows, if any. Then SnapshotBegin, pieces of about `bytes_max` and SnapshotEnd.
  [[nodiscard]] model::WatchMessage next(std::size_t bytes_max);

 private:
  [[nodiscard]] model::WatchMessage missed_delta();
  void add_table_rows(std::size_t bytes_max, std::vector<model::RowChange>& out);
  void add_topic_rows(std::size_t bytes_max, std::vector<model::RowChange>& out);

  Plan plan_;
  std::uint64_t index_;
  bool begun_ = false;
  model::RowCursor cursor_;
  std::string node_id_;                  // the position in the last topic of plan_.added
  model::Catalog::RowHashes node_rows_;  // of that node, not yet sent
};

}  // namespace mesh::server
