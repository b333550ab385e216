// Port ranges in the layout of port_ranges.bpf.h. Values; any thread.
#pragma once

#include <algorithm>
#include <array>

#include "model/service/port_ranges.h"

namespace mesh::steer {

struct PackedRanges {
  std::uint32_t number = 0;
  std::array<std::array<std::uint16_t, 2>, 128> bounds{};
};

// If there are too many, the last one covers the rest. REQUIRES merged ranges.
inline PackedRanges pack_ranges(std::uint32_t number, const model::PortRanges& ranges) {
  PackedRanges out{.number = number};
  for (std::size_t n = 0; n < std::min(ranges.size(), out.bounds.size()); ++n)
    out.bounds[n] = {ranges[n].first, n + 1 == out.bounds.size() ? ranges.back().last : ranges[n].last};
  return out;
}

}  // namespace mesh::steer
