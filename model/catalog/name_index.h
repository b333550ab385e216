// The owners of numbers that each belong to one mesh name, such as addresses. A copy is O(1).
#pragma once

#include <memory>

#include "base/persistent_map.h"
#include "model/catalog/address_runs.h"
#include "model/service/name.h"

namespace mesh::model {

class NameIndex {
 public:
  using Owners = PersistentMap<std::uint32_t, std::shared_ptr<const Name>>;

  void add(std::uint32_t number, const std::shared_ptr<const Name>& owner) {
    owners_.set(number, owner);
    taken_.insert(number);
  }
  // Does nothing if a restore has already given the number to another name.
  void remove(std::uint32_t number, const std::shared_ptr<const Name>& owner) {
    const auto* present = owners_.find(number);
    if (present == nullptr || *present != owner) return;
    owners_.erase(number);
    taken_.erase(number);
  }

  [[nodiscard]] const Owners& owners() const { return owners_; }
  [[nodiscard]] std::uint64_t lowest_free(std::uint32_t first) const { return taken_.lowest_free(first); }

 private:
  Owners owners_;
  AddressRuns taken_;
};

}  // namespace mesh::model
