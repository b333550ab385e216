// Orders the rows that expire by their time, so that pruning a table need not scan it. Copies are versions,
// with the costs and thread rules of PersistentMap.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <tuple>
#include <vector>

#include "base/bytes.h"
#include "base/persistent_map.h"
#include "base/time.h"
#include "model/catalog/tables.h"

namespace mesh::server {

class ExpiryIndex {
 public:
  // A row without a time, or one that does not exist, is not listed.
  void replace(const model::RowChange& row, std::optional<WallTime> before, std::optional<WallTime> after) {
    if (before == after) return;
    if (before) rows_.erase(Key(row.table_id, *before, row.key));
    if (after) rows_.set(Key(row.table_id, *after, row.key), true);
  }

  // The sorted keys of the table's rows whose time is not after `time`, or the first count_max of them.
  [[nodiscard]] std::vector<Bytes> keys_until(model::TableId table, WallTime time,
                                              std::size_t count_max = SIZE_MAX) const {
    std::vector<ByteView> keys;
    for (auto it = rows_.lower_bound(Key(table, WallTime::min(), Bytes())); it != rows_.end(); ++it) {
      const auto& [row_table, row_time, key] = it->first;
      if (row_table != table || row_time > time) break;
      keys.emplace_back(key);
    }
    const auto end = keys.begin() + static_cast<std::ptrdiff_t>(std::min(keys.size(), count_max));
    std::partial_sort(keys.begin(), end, keys.end());
    std::vector<Bytes> first(keys.begin(), end);
    return first;
  }

  // The key with the earliest time, if that is not after `time`. Unlike keys_until(), it visits one row.
  [[nodiscard]] std::optional<Bytes> oldest_until(model::TableId table, WallTime time) const {
    const auto it = rows_.lower_bound(Key(table, WallTime::min(), Bytes()));
    if (it == rows_.end()) return std::nullopt;
    const auto& [row_table, row_time, key] = it->first;
    return row_table == table && row_time <= time ? std::optional(key) : std::nullopt;
  }

 private:
  using Key = std::tuple<model::TableId, WallTime, Bytes>;

  PersistentMap<Key, bool> rows_;
};

}  // namespace mesh::server
