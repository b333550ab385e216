// Egress policies: which connections of a program may leave the mesh. The program is that of capture.bpf.c; this fills and reads its
// maps. Holds nothing between calls; blocks.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "daemon/steer/capture_list.h"
#include "daemon/steer/protocol.h"
#include "daemon/steer/trouble.h"

namespace mesh::steer {

// How the kernel calls the target's policy: always the same, so that it goes on counting whatever else changes.
[[nodiscard]] std::uint32_t number_of(const CaptureTarget& target);

class EgressGuard {
 public:
  explicit EgressGuard(const std::string& bpf_folder) : folder_(bpf_folder + "/capture") {}

  // Replaces the policies; those that stay go on counting. REQUIRES that the programs are loaded.
  [[nodiscard]] Trouble put(const std::vector<EgressPolicy>& policies);
  // Connections that were refused or counted, in the policies' order; 0 where nothing is in force.
  [[nodiscard]] std::vector<std::uint64_t> connections(const std::vector<EgressPolicy>& policies) const;
  // Where they went, the most frequent first.
  [[nodiscard]] std::vector<Departure> departures(const std::vector<EgressPolicy>& policies) const;

 private:
  std::string folder_;
};

}  // namespace mesh::steer
