// The runs of the subject "peering".
#pragma once

#include "tests/sim/cuts.h"

namespace mesh::sim {

struct PeeringReport {
  Duration virtual_time{};
  Duration converged_after{};  // the partition, or the start of the large import
  Duration longest_local_wait{};
  std::uint64_t import_writes = 0;
  bool many_peers = false;

  friend bool operator==(const PeeringReport&, const PeeringReport&) = default;
};

[[nodiscard]] PeeringReport run_peering(std::uint64_t seed, const Cuts& cuts);

}  // namespace mesh::sim
