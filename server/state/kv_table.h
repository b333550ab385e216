// KvTable: one version of the key-value store: its rows and what blocking queries need of the deleted ones.
// Copies are versions (O(1), see base/persistent_set.h).
//
// Indexes: that of a key is the modify index of its entry or, if there is none, the index of its deletion;
// that of a prefix is the largest of all keys below it. Never 0, never backwards while versions follow each
// other. Deletions are remembered up to kTombstonesMax and kTombstoneBytesMax; then all are forgotten and every index is at least
// that of the last one (each waiting query answers once without a change).
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/function.h"
#include "base/persistent_map.h"
#include "base/persistent_set.h"
#include "model/kv/kv.h"
#include "model/catalog/row_table.h"
#include "server/state/kv_row.h"

namespace mesh::server {

class KvTable {
 public:
  static constexpr std::size_t kTombstonesMax = 16 * 1024;
  static constexpr std::size_t kTombstoneBytesMax = kTombstonesMax * model::kKvShortKeyMax;  // of their keys

  // Errors: Corrupt (row); nothing is changed then.
  [[nodiscard]] Status change(const model::RowChange& row, std::uint64_t index);
  // All rows so far came from a snapshot of `index`.
  void loaded_at(std::uint64_t index);
  // A deletion from before that snapshot.
  void recall_deletion(const Bytes& key, std::uint64_t index);
  // Any key may have been deleted up to `index`.
  void forget_deletions(std::uint64_t index);
  // The last restore of a saved state: rows with older indexes may have come by it, so every index is at least this.
  void restored_at(std::uint64_t index) { restored_ = index; }
  // A migration from Consul has begun; `cutover_index` is 0 until it ends.
  void migrated(std::uint64_t cutover_index) { cutover_ = cutover_index; }

  // Null: there is none. Rows live until this version changes.
  [[nodiscard]] const KvRow* find(ByteView key) const { return rows_.find(key); }
  // A copy.
  [[nodiscard]] std::optional<model::KvEntry> entry(ByteView key) const;
  // In order of key; every entry whose key begins with `prefix`, at most `most`.
  [[nodiscard]] std::vector<const KvRow*> list(ByteView prefix, std::size_t most = SIZE_MAX) const;
  // The keys with `prefix`, cut behind the first `separator` after it (empty: never), each result once.
  // A key that is `hidden` does not count, so a folder appears only if it has another one.
  [[nodiscard]] std::vector<std::string> keys(ByteView prefix, ByteView separator, UniqueFunction<bool(ByteView)> hidden = nullptr) const;
  [[nodiscard]] std::uint64_t index_of(ByteView key) const;
  [[nodiscard]] std::uint64_t index_below(ByteView prefix) const;
  // The keys that a session has locked, in order; at most `most`.
  [[nodiscard]] std::vector<Bytes> held_by(std::string_view session, std::size_t most = SIZE_MAX) const;

  // As model::next_rows.
  void next_rows(model::RowCursor& cursor, std::size_t bytes_max, std::vector<model::RowChange>& out) const;
  [[nodiscard]] std::size_t size() const { return rows_.size(); }
  [[nodiscard]] std::size_t long_keys() const { return long_keys_; }  // how many are model::is_long_key
  [[nodiscard]] std::uint64_t hash() const { return hash_; }
  [[nodiscard]] std::uint64_t bytes() const { return bytes_; }  // as KvRow::bytes

 private:
  [[nodiscard]] std::uint64_t raft_index_of(const KvRow& row) const;
  void note_holder(const Bytes& key, ByteView before, ByteView after);
  // visit(row) for each whose key begins with `prefix`, in order, as long as it says true.
  template <class Visitor>
  void each(ByteView prefix, Visitor visit) const;

  PersistentSet<KvRow, &KvRow::key> rows_;
  PersistentMap<Bytes, std::uint64_t> tombstones_;  // key -> index of its deletion
  PersistentMap<Bytes, Bytes> held_;                // session, 0x00, key -> key
  std::uint64_t floor_ = 1;
  std::uint64_t restored_ = 0;
  std::optional<std::uint64_t> cutover_;
  std::uint64_t imported_ = 0;  // Raft index of the last write of a row without the migration's offset
  std::uint64_t hash_ = 0;
  std::uint64_t bytes_ = 0;
  std::size_t tombstone_bytes_ = 0;
  std::size_t long_keys_ = 0;
};

}  // namespace mesh::server
