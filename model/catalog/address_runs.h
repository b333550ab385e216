// A set of IPv4 addresses stored as ranges, so that finding a free address takes logarithmic time.
// Copies are versions, with the costs and thread rules of PersistentMap.
#pragma once

#include <cstdint>

#include "base/persistent_map.h"

namespace mesh::model {

class AddressRuns {
 public:
  void insert(std::uint32_t address);
  void erase(std::uint32_t address);
  // The lowest address at or above `first` that is not in the set; 2^32 if there is none.
  [[nodiscard]] std::uint64_t lowest_free(std::uint32_t first) const;

 private:
  PersistentMap<std::uint64_t, std::uint64_t> runs_;  // end -> begin; half-open, and never adjacent
};

}  // namespace mesh::model
