// RowTable<T>: the rows of one replicated table, decoded, as a persistent map from key to value. Versions,
// threads and costs are those of PersistentMap. The hash of each row's bytes is kept beside it, so that
// replacing a row adjusts a state hash without encoding the old one anew.
#pragma once

#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/schema/message.h"
#include "base/persistent_map.h"
#include "base/result.h"
#include "model/catalog/tables.h"

namespace mesh::model {

template <Message T>
class RowTable {
 public:
  struct Row {
    std::shared_ptr<const T> value;
    std::uint64_t hash = 0;
  };
  // What one change did. before: null if the row is new; after: null if it is gone. Equal bytes: same is
  // true.
  struct Change {
    std::shared_ptr<const T> before;
    std::shared_ptr<const T> after;
    std::uint64_t hash_added = 0;  // modulo 2^64
    bool same = false;
    std::uint64_t hash_before = 0;
    std::uint64_t hash_after = 0;
  };

  // The row as it would be stored; a deletion gives an empty one. Code::Corrupt for a value that does not
  // decode.
  [[nodiscard]] static Result<Row> prepare(const RowChange& change) {
    if (!change.value) return Row{};
    MESH_TRY(value, decode<T>(*change.value));
    return Row{std::make_shared<const T>(std::move(value)),
               row_hash(change.table_id, change.key, *change.value)};
  }

  // Stores or, if it is empty, erases. A row that is stored already stays as it is (same).
  Change put(ByteView key, Row row) {
    Change out{nullptr, row.value, row.hash, false, 0, row.hash};
    if (const Row* found = rows_.find(key)) {
      out.before = found->value;
      out.hash_added -= found->hash;
      out.hash_before = found->hash;
      out.same = row.value != nullptr && found->hash == row.hash && *found->value == *row.value;
    }
    if (out.same) return out;
    if (row.value) {
      rows_.set(Bytes(key), std::move(row));
    } else {
      rows_.erase(key);
    }
    return out;
  }

  [[nodiscard]] const T* find(ByteView key) const {
    const Row* row = rows_.find(key);
    return row == nullptr ? nullptr : row->value.get();
  }
  [[nodiscard]] std::shared_ptr<const T> share(ByteView key) const {
    const Row* row = rows_.find(key);
    return row == nullptr ? nullptr : row->value;
  }
  // 0 for a missing row.
  [[nodiscard]] std::uint64_t hash_of(ByteView key) const {
    const Row* row = rows_.find(key);
    return row == nullptr ? 0 : row->hash;
  }
  [[nodiscard]] std::uint64_t hash_under(ByteView prefix) const {
    std::uint64_t sum = 0;
    for (auto it = rows_.lower_bound(prefix); it != rows_.end() && it->first.starts_with(prefix); ++it) sum += it->second.hash;
    return sum;
  }
  [[nodiscard]] const PersistentMap<Bytes, Row>& rows() const { return rows_; }
  [[nodiscard]] std::size_t size() const { return rows_.size(); }

  // visit(key, value) for each row whose key begins with `prefix`, in key order; a visitor that returns bool
  // ends the walk by false.
  template <class Visitor>
  void each(ByteView prefix, Visitor visit) const {
    for (auto it = rows_.lower_bound(prefix); it != rows_.end(); ++it) {
      if (!ByteView(it->first).starts_with(prefix)) return;
      if constexpr (std::is_same_v<decltype(visit(it->first, *it->second.value)), bool>) {
        if (!visit(it->first, *it->second.value)) return;
      } else {
        visit(it->first, *it->second.value);
      }
    }
  }

 private:
  PersistentMap<Bytes, Row> rows_;
};

// The rows whose key begins with `prefix`, in key order.
template <class T>
[[nodiscard]] std::vector<const T*> rows_of(const RowTable<T>& table, ByteView prefix = {}) {
  std::vector<const T*> out;
  table.each(prefix, [&out](const Bytes&, const T& row) { out.push_back(&row); });
  return out;
}

// Where a walk over the rows of several tables stands. Start with a default one.
struct RowCursor {
  TableId table = kTableNodes;
  Bytes after{};  // the last key handed out of that table
  bool done = false;
};

// The next rows of this table, if the walk is there, until `out` holds about bytes_max of values; then the cursor goes on to
// the table behind it. rows: in order of key; change_of(row) is the RowChange that makes it.
template <class Rows, class ChangeOf>
void next_rows(const Rows& rows, TableId id, RowCursor& cursor, std::size_t bytes_max, std::vector<RowChange>& out, ChangeOf change_of) {
  if (cursor.table != id) return;
  std::size_t bytes = 0;
  for (const RowChange& row : out) bytes += row.value->size();
  for (auto it = rows.lower_bound(cursor.after); it != rows.end(); ++it) {
    if (bytes >= bytes_max) return;
    RowChange next = change_of(*it);
    if (!cursor.after.empty() && next.key == cursor.after) continue;
    bytes += next.value->size();
    cursor.after = next.key;
    out.push_back(std::move(next));
  }
  cursor = {id + 1, {}, false};
}

template <Message T>
void next_rows(const RowTable<T>& table, TableId id, RowCursor& cursor, std::size_t bytes_max, std::vector<RowChange>& out) {
  next_rows(table.rows(), id, cursor, bytes_max, out, [id](const auto& row) { return RowChange{id, row.first, encode(*row.second.value)}; });
}

}  // namespace mesh::model
