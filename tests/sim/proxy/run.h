// One seed, from its scenario to the verdict. A violation ends the process.
#pragma once

#include <cstdint>

#include "base/time.h"

namespace mesh::proxy_sim {

struct RunReport {
  std::uint64_t fingerprint = 0;  // of all traffic and its timing
  Duration virtual_time{};
  std::uint64_t requests = 0;
  std::uint64_t failures = 0;
  std::uint64_t repeats = 0;

  friend bool operator==(const RunReport&, const RunReport&) = default;
};

[[nodiscard]] RunReport run_seed(std::uint64_t seed);

}  // namespace mesh::proxy_sim
