#include "base/fair_quota.h"

namespace mesh {

FairQuota::Slot FairQuota::acquire(const std::string& client) {
  const auto share = shares_.find_or_create(client, budget_);
  if (!share->has_room(1)) return nullptr;
  share->update(0, 1);
  return {share.get(), [share](void*) { share->update(1, 0); }};
}

std::size_t FairQuota::held_by(const std::string& client) {
  return shares_.find_or_create(client, budget_)->held();
}

}  // namespace mesh
