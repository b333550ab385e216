// Produces the messages of one snapshot on a watch stream, one at a time, from immutable catalog versions.
#pragma once

#include <deque>
#include <map>
#include <tuple>

#include "model/catalog/catalog.h"
#include "model/rpc/protocol.h"
#include "server/rpc/topic_journal.h"

namespace mesh::server {

// Encodes tables in pieces, and lets snapshots share them. When a fleet starts, every agent needs the same
// large tables.
class TablePieces {
 public:
  static constexpr std::size_t kSharedBytesMax = std::size_t{8} << 20;
  static constexpr Duration kSharedTime = seconds(5);

  struct Piece {
    Bytes rows;             // an encoded WatchMessage that has only rows
    model::RowCursor next;  // in another table after the last piece
  };

  // The rows of one table that follow `from`, up to about `bytes_max`.
  [[nodiscard]] std::shared_ptr<const Piece> piece(const model::Catalog& source, const model::RowCursor& from,
                                                   std::size_t bytes_max);
  // Call it regularly. It forgets all pieces once in kSharedTime.
  void expire(MonoTime now);
  [[nodiscard]] std::size_t shared_bytes() const { return bytes_; }

 private:
  using Key = std::tuple<model::TableId, std::uint64_t, Bytes>;  // with its hash, and the preceding row's key

  std::map<Key, std::shared_ptr<const Piece>> pieces_;
  std::size_t bytes_ = 0;
  MonoTime expires_at_{};
};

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

  struct Message {
    model::WatchMessage fields;
    Bytes table_rows{};  // more rows, already encoded

    // Concatenated messages decode as one.
    [[nodiscard]] Bytes encoded() const { return encode(fields) + table_rows; }
  };

  // A delta of the missed rows, if any. Then SnapshotBegin, pieces of about `bytes_max` and SnapshotEnd.
  [[nodiscard]] Message next(std::size_t bytes_max, TablePieces& pieces);

 private:
  [[nodiscard]] model::WatchMessage missed_delta();
  [[nodiscard]] Bytes next_table_rows(std::size_t bytes_max, TablePieces& pieces);
  void add_topic_rows(std::size_t bytes_max, std::vector<model::RowChange>& out);

  Plan plan_;
  std::uint64_t index_;
  bool begun_ = false;
  model::RowCursor cursor_;
  std::string node_id_;                  // the position in the last topic of plan_.added
  model::Catalog::RowHashes node_rows_;  // of that node, not yet sent
};

}  // namespace mesh::server
