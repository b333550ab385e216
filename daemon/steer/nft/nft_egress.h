// Blocks what stored egress policies forbid when the BPF programs cannot be loaded. Nothing is counted.
// Holds no state; waits for nft(8).
#pragma once

#include <string_view>

#include "base/result.h"
#include "daemon/steer/bpf/capture_programs.h"
#include "net/host/cgroup_tree.h"

namespace mesh::steer {

inline constexpr std::string_view kNftEgressTable = "inet meshd_egress";

// Replaces the rules in one transaction. Matching control groups requires Linux 5.13. On older kernels this
// installs the policies of users and returns an error.
[[nodiscard]] Status nft_block_egress(const CapturePrograms::Rules& rules, const net::CgroupTree& tree);

}  // namespace mesh::steer
