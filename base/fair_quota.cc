#include "base/fair_quota.h"

namespace mesh {

FairQuota::Slot FairQuota::acquire(const std::string& client) {
  if (held_by(client) >= capacity_ - usage_->total) return nullptr;
  const auto entry = usage_->by_client.try_emplace(client).first;
  ++entry->second;
  ++usage_->total;
  const auto release = [usage = usage_, entry](void*) {
    --usage->total;
    if (--entry->second == 0) usage->by_client.erase(entry);
  };
  return {usage_.get(), release};
}

std::size_t FairQuota::held_by(const std::string& client) const {
  const auto entry = usage_->by_client.find(client);
  return entry == usage_->by_client.end() ? 0 : entry->second;
}

}  // namespace mesh
