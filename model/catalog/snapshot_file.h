// A saved state as bytes (docs/internals/formats/snapshot.md): SnapshotWriter makes them piece by piece, SnapshotReader takes them in
// pieces of any size and says where they are damaged or cut.
//
// No I/O; one thread at a time. Memory: about one record (kSnapshotRecordBytesMax) besides what the caller feeds.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/schema/message.h"
#include "base/result.h"
#include "base/time.h"
#include "model/catalog/tables.h"

namespace mesh::model {

inline constexpr std::string_view kSnapshotMagic = "MESHSNAP";
inline constexpr std::uint8_t kSnapshotVersion = 1;
inline constexpr std::size_t kSnapshotRecordBytesMax = 3 * 1024 * 1024;  // payload: a batch of rows and the largest history entry
inline constexpr std::uint64_t kSnapshotBytesMax = std::uint64_t{1} << 30;  // of a file that is restored

#define MESH_SNAPSHOT_HEAD_FIELDS(F)                                                              \
  F(1, std::string, cluster_id, "ClusterID", "")                                                  \
  F(2, std::string, datacenter, "Datacenter", "")                                                 \
  F(3, std::uint64_t, generation, "Generation", "of the cluster")                                 \
  F(4, std::uint64_t, index, "Index", "Raft index of the state")                                  \
  F(5, WallTime, time, "Time", "of the last command in it")                                       \
  F(6, std::string, release, "Release", "that wrote it")
struct SnapshotHead {
  MESH_MESSAGE(SnapshotHead, MESH_SNAPSHOT_HEAD_FIELDS)
};

#define MESH_SNAPSHOT_TABLE_FIELDS(F)                                                             \
  F(1, TableId, table_id, "Table", "")                                                            \
  F(2, std::uint64_t, rows, "Rows", "how many")                                                   \
  F(3, std::uint64_t, hash, "Hash", "sum of row_hash over them")
struct SnapshotTable {
  MESH_MESSAGE(SnapshotTable, MESH_SNAPSHOT_TABLE_FIELDS)
};

#define MESH_SNAPSHOT_END_FIELDS(F) F(1, ListOf<SnapshotTable>, tables, "Tables", "in order of id, without empty ones")
struct SnapshotEnd {
  MESH_MESSAGE(SnapshotEnd, MESH_SNAPSHOT_END_FIELDS)
};

enum class SnapshotKind : std::uint8_t { Head = 1, Rows = 2, End = 3 };

// Counts rows and sums their hashes, table by table.
class SnapshotTally {
 public:
  void add(const RowChange& row);
  [[nodiscard]] SnapshotEnd end() const;

 private:
  std::map<TableId, SnapshotTable> tables_;
};

// Each call gives the next bytes of the file: begin, any number of rows, end.
class SnapshotWriter {
 public:
  [[nodiscard]] Bytes begin(const SnapshotHead& head);
  // REQUIRES rows with values, in ascending order of (table, key) over all calls.
  [[nodiscard]] Bytes rows(std::vector<RowChange> rows);
  [[nodiscard]] Bytes end();

 private:
  void append(Bytes& out, SnapshotKind kind, ByteView payload);

  SnapshotTally tally_;
  std::uint64_t checksum_ = 0;
};

class SnapshotReader {
 public:
  struct Record {
    SnapshotKind kind = SnapshotKind::Head;
    Bytes payload{};                  // as it stands in the file
    std::vector<RowChange> rows{};    // Rows
  };

  void feed(ByteView bytes);
  // The next record, checked; none: it is not there yet, or the file is over. Errors: Corrupt with the byte where the damage
  // shows, Unsupported (a later release's), Invalid (no such file at all); the reader is of no use then.
  [[nodiscard]] Result<std::optional<Record>> next();
  // No more bytes will come. Corrupt: it is cut, with the byte.
  [[nodiscard]] Status finish() const;

  // After the record of that kind was given.
  [[nodiscard]] const SnapshotHead& head() const { return head_; }
  [[nodiscard]] const SnapshotEnd& end() const { return end_; }
  [[nodiscard]] bool complete() const { return complete_; }

 private:
  [[nodiscard]] Status read_magic();
  [[nodiscard]] Status take(Record& record);
  [[nodiscard]] Status take_rows(Record& record);
  [[nodiscard]] Error damaged(std::string_view what) const;

  Bytes buffer_;
  std::size_t used_ = 0;         // of buffer_
  std::uint64_t offset_ = 0;     // in the file, of buffer_[used_]
  std::uint64_t checksum_ = 0;
  bool begun_ = false;           // the magic was read
  bool headed_ = false;
  bool complete_ = false;
  std::optional<std::pair<TableId, Bytes>> last_;  // place of the last row
  SnapshotTally tally_;
  SnapshotHead head_;
  SnapshotEnd end_;
};

}  // namespace mesh::model
