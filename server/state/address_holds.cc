#include "server/state/address_holds.h"

namespace mesh::server {

MESH_MESSAGE_TABLE(AddressHold, MESH_ADDRESS_HOLD_FIELDS)

Bytes address_hold_key(std::string_view service, model::InstanceHash instance) {
  Bytes key(service);
  key.push_back('\0');
  append_be64(key, instance);
  return key;
}

void StoredAddresses::replace(const model::ServiceInstance* before, const model::ServiceInstance* after) {
  if (after != nullptr) count(after->mesh_address, 1);
  if (before != nullptr) count(before->mesh_address, -1);
}

void StoredAddresses::replace(const AddressHold* before, const AddressHold* after) {
  if (after != nullptr) count(after->address, 1);
  if (before != nullptr) count(before->address, -1);
}

bool StoredAddresses::has_any_in(model::AddressChunk chunk) const {
  const auto next = counts_.lower_bound(chunk.first());
  return next != counts_.end() && next->first < chunk.end();
}

void StoredAddresses::count(std::uint32_t address, int step) {
  if (address == model::kDerivedAddress || address == model::kNoAddressLeft) return;
  const int* before = counts_.find(address);
  const int rows = (before == nullptr ? 0 : *before) + step;
  if (before == nullptr) runs_.insert(address);
  if (rows != 0) {
    counts_.set(address, rows);
  } else {
    counts_.erase(address);
    runs_.erase(address);
  }
}

}  // namespace mesh::server
