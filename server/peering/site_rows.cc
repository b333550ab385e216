#include "server/peering/site_rows.h"

namespace mesh::server {

SiteRows SiteRows::of(const model::Catalog& imported) {
  SiteRows rows;
  for (const model::TableDescriptor& table : model::table_descriptors()) {
    if (!table.crosses_sites) continue;
    imported.each_key(table.id,
                      [&](const Bytes& key) { rows.apply({table.id, key, imported.row(table.id, key)}); });
  }
  return rows;
}

std::uint64_t SiteRows::hash_of(const model::Catalog& imported) {
  std::uint64_t sum = 0;
  for (const model::TableDescriptor& table : model::table_descriptors())
    if (table.crosses_sites) sum += imported.table_hash(table.id);
  return sum;
}

void SiteRows::apply(model::RowChange row) {
  std::pair key(row.table_id, row.key);
  if (const Bytes* old = rows_.find(key)) {
    if (row.value == *old) return;
    bytes_ -= row.key.size() + old->size();
    hash_ -= model::row_hash(row.table_id, row.key, *old);
    if (!row.value) rows_.erase(key);
  }
  if (!row.value) return;
  bytes_ += size_of_change(row);
  hash_ += model::row_hash(row.table_id, row.key, *row.value);
  rows_.set(std::move(key), std::move(*row.value));
}

std::vector<model::RowChange> SiteRows::changes_since(const SiteRows& older) const {
  std::vector<model::RowChange> changes;
  std::vector<model::RowChange> writes;
  rows_.each_difference(older.rows_, [&](const auto& key, const Bytes* before, const Bytes* after) {
    if (after == nullptr)
      changes.push_back({key.first, key.second, std::nullopt});
    else if (before == nullptr || *before != *after)
      writes.push_back({key.first, key.second, *after});
  });
  std::ranges::move(writes, std::back_inserter(changes));
  return changes;
}

std::vector<Bytes> SiteRows::keys_under(model::TableId table, const Bytes& prefix) const {
  std::vector<Bytes> keys;
  for (auto it = rows_.lower_bound(std::pair(table, prefix)); it != rows_.end(); ++it) {
    if (it->first.first != table || !it->first.second.starts_with(prefix)) break;
    keys.push_back(it->first.second);
  }
  return keys;
}

}  // namespace mesh::server
