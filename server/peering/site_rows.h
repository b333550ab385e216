// The encoded rows that one site exports to another. Copies are cheap and share their rows.
#pragma once

#include "base/persistent_map.h"
#include "model/catalog/catalog.h"

namespace mesh::server {

class SiteRows {
 public:
  // `imported` is one peer's catalog.
  [[nodiscard]] static SiteRows of(const model::Catalog& imported);
  // Equals of(imported).hash(), in constant time.
  [[nodiscard]] static std::uint64_t hash_of(const model::Catalog& imported);

  void apply(model::RowChange row);
  // Deletions come first. The cost follows the size of the difference if both share a history.
  [[nodiscard]] std::vector<model::RowChange> changes_since(const SiteRows& older) const;
  [[nodiscard]] std::vector<Bytes> keys_under(model::TableId table, const Bytes& prefix) const;

  [[nodiscard]] std::size_t size() const { return rows_.size(); }
  [[nodiscard]] std::size_t bytes() const { return bytes_; }  // keys and values
  [[nodiscard]] std::uint64_t hash() const { return hash_; }

 private:
  PersistentMap<std::pair<model::TableId, Bytes>, Bytes> rows_;
  std::size_t bytes_ = 0;
  std::uint64_t hash_ = 0;
};

[[nodiscard]] inline std::size_t size_of_change(const model::RowChange& row) {
  return row.key.size() + (row.value ? row.value->size() : 0);
}

}  // namespace mesh::server
