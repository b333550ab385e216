// Applies a snapshot to a catalog piece by piece, so that the encoded rows are never held all at once.
// Rows that do not change keep their memory and their indexes.
#pragma once

#include "model/catalog/catalog.h"

namespace mesh::model {

class CatalogLoader {
 public:
  // The snapshot replaces every table that is not in `kept`. In the kept tables of discovery data, it
  // replaces the topics whose rows it adds to or deletes from the topic table.
  CatalogLoader(const Catalog& base, std::uint64_t index, std::span<const TableHash> kept = {});

  // Errors: Corrupt.
  [[nodiscard]] Status add(std::span<const RowChange> rows);
  // Call it once. Errors: Precondition, if the snapshot is older than the base.
  [[nodiscard]] Result<Catalog> finish();

 private:
  void erase_unless_received(TableId table, const Bytes& key);

  Catalog base_;
  Catalog next_;
  std::uint64_t index_;
  std::set<TableId> kept_;
  TopicSet replaced_;
  std::vector<std::uint64_t> received_;  // hashes of table and key
};

}  // namespace mesh::model
