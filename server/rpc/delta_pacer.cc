#include "server/rpc/delta_pacer.h"

#include <algorithm>

namespace mesh::server {
namespace {

std::size_t watched_bytes(const model::ChangeSet& changes) {
  std::size_t bytes = 0;
  for (const model::RowChange& row : changes.rows) {
    if (model::is_catalog_table(row.table_id) || row.table_id == model::kTableMembers)
      bytes += sizeof row + row.key.size() + (row.value ? row.value->size() : 0);
  }
  return bytes;
}

}  // namespace

void DeltaPacer::charge(std::size_t deliveries, MonoTime now) {
  if (deliveries <= kFreeDeliveriesMax) return;
  paid_at_ = std::min(std::max(paid_at_, now) + kDeliveryCost * static_cast<std::int64_t>(deliveries),
                      now + kDeliveryBurst + kDeltaHoldMax);
}

bool DeltaPacer::hold(const model::ChangeSet& changes, const model::Catalog& catalog, MonoTime now) {
  if (!held_) {
    if (now >= due() || watched_bytes(changes) == 0) return false;
    held_ = Held{.first_index = changes.index, .since = now};
  }
  held_->changes.index = changes.index;
  held_->catalog = catalog;
  held_->bytes += watched_bytes(changes);
  for (const model::RowChange& row : changes.rows)
    if (row.table_id == model::kTableMembers)
      held_->changes.rows.push_back({row.table_id, row.key, std::nullopt});
  return true;
}

bool DeltaPacer::is_full(const model::ChangeSet& changes) const {
  return held_ && held_->bytes + watched_bytes(changes) > kHeldBytesMax;
}

DeltaPacer::Held DeltaPacer::release(const model::Catalog& sent) {
  Held released = std::move(held_).value();
  held_.reset();
  for (model::RowChange& row : released.catalog.changes_since(sent))
    released.changes.rows.push_back(std::move(row));
  return released;
}

}  // namespace mesh::server
