#include "model/catalog/catalog_loader.h"

#include "base/check.h"
#include "base/mutant.h"
#include "model/catalog/topic_changes.h"

namespace mesh::model {

CatalogLoader::CatalogLoader(const Catalog& base, std::uint64_t index, std::span<const TableHash> kept)
    : base_(base), next_(base), index_(index) {
  for (const TableHash& table : kept) kept_.insert(table.table_id);
}

Status CatalogLoader::add(std::span<const RowChange> rows) {
  for (const RowChange& row : rows) {
    if (row.table_id == kTableTopics && kept_.contains(kTableTopics)) {
      replaced_.insert(Topic{row.key});
    } else if (!row.value) {
      return error(Code::Corrupt, "a row without a value in a snapshot");
    }
    MESH_TRY_STATUS(next_.change(row, index_));
    if (base_.hash() != 0) received_.push_back(row_hash(row.table_id, row.key, {}));
  }
  return {};
}

void CatalogLoader::erase_unless_received(TableId table, const Bytes& key) {
  if (MESH_MUTANT(SnapshotMerged) || std::ranges::binary_search(received_, row_hash(table, key, {}))) return;
  const Status erased = next_.change({table, key, std::nullopt}, index_);
  CHECK(erased.ok(), "a deletion cannot fail");
}

Result<Catalog> CatalogLoader::finish() {
  if (index_ < base_.index())
    return error(Code::Precondition, "a snapshot of index {} after index {}", index_, base_.index());
  std::ranges::sort(received_);
  for (const TableDescriptor& table : table_descriptors()) {
    if (kept_.contains(table.id)) continue;
    base_.each_key(table.id, [&](const Bytes& key) { erase_unless_received(table.id, key); });
  }
  std::set<std::string> nodes;
  for (const Topic& topic : replaced_)
    for (auto id = base_.next_node_in(topic, {}); !id.empty(); id = base_.next_node_in(topic, id))
      nodes.insert(id);
  if (MESH_MUTANT(TopicDropsSharedRows)) replaced_ = base_.topics();
  for (const std::string& id : nodes)
    for (const auto& [place, hash] : unsubscribed_rows(base_, id, replaced_))
      erase_unless_received(place.first, place.second);
  if (base_.index() == 0) next_.loaded_at(index_);
  next_.advance(index_);
  return std::move(next_);
}

}  // namespace mesh::model
