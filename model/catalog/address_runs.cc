#include "model/catalog/address_runs.h"

namespace mesh::model {

void AddressRuns::insert(std::uint32_t address) {
  if (lowest_free(address) != address) return;
  std::uint64_t begin = address;
  std::uint64_t end = begin + 1;
  if (const auto next = runs_.lower_bound(end); next != runs_.end() && next->second == end) end = next->first;
  if (const std::uint64_t* previous = runs_.find(begin)) {
    begin = *previous;
    runs_.erase(std::uint64_t{address});
  }
  runs_.set(end, begin);
}

void AddressRuns::erase(std::uint32_t address) {
  const std::uint64_t end = lowest_free(address);
  if (end == address) return;
  const std::uint64_t begin = *runs_.find(end);
  const std::uint64_t next = std::uint64_t{address} + 1;
  runs_.erase(end);
  if (begin < address) runs_.set(address, begin);
  if (next < end) runs_.set(end, next);
}

std::uint64_t AddressRuns::lowest_free(std::uint32_t first) const {
  const auto run = runs_.lower_bound(std::uint64_t{first} + 1);
  return run != runs_.end() && run->second <= first ? run->first : first;
}

}  // namespace mesh::model
