// The instance addresses that are stored in a row: those of present instances, and those in quarantine.
// Copies are versions, with the costs and thread rules of PersistentMap.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/bytes.h"
#include "base/persistent_map.h"
#include "base/schema/message.h"
#include "base/time.h"
#include "model/catalog/address_runs.h"
#include "model/service/instance_name.h"

namespace mesh::server {

// Reserves the address of an instance that has left.
#define MESH_ADDRESS_HOLD_FIELDS(F)                                   \
  F(1, std::string, service, "Service", "lower case")                 \
  F(2, std::uint64_t, instance, "Instance", "a model::InstanceHash")  \
  F(3, std::uint32_t, address, "Address", "IPv4, in host byte order") \
  F(4, WallTime, released_at, "ReleasedAt", "")
struct AddressHold {
  MESH_MESSAGE(AddressHold, MESH_ADDRESS_HOLD_FIELDS)
};
[[nodiscard]] Bytes address_hold_key(std::string_view service, model::InstanceHash instance);

// Derived from the rows of instances and holds. Several rows can have the same address.
class StoredAddresses {
 public:
  // Either row may be null.
  void replace(const model::ServiceInstance* before, const model::ServiceInstance* after);
  void replace(const AddressHold* before, const AddressHold* after);

  [[nodiscard]] bool contains(std::uint32_t address) const { return counts_.contains(address); }
  [[nodiscard]] bool has_any_in(model::AddressChunk chunk) const;
  [[nodiscard]] std::uint64_t lowest_free(std::uint32_t first) const { return runs_.lowest_free(first); }

 private:
  void count(std::uint32_t address, int step);

  PersistentMap<std::uint32_t, int> counts_;
  model::AddressRuns runs_;  // the keys of counts_
};

}  // namespace mesh::server
