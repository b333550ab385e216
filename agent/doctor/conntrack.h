// Whether the kernel's connection tracking table is nearly full. A guarded UDP port and capture without BPF
// turn tracking on for the whole host. Any thread.
#pragma once

#include <cstdint>
#include <string>

#include "agent/doctor/finding.h"

namespace mesh::agent::doctor {

inline constexpr std::uint64_t kConntrackWarningPercent = 80;

// Reads the table's size and limit from `folder`. A kernel without the module has no table, and no finding.
[[nodiscard]] Findings conntrack_findings(const std::string& folder = "/proc/sys/net/netfilter");

}  // namespace mesh::agent::doctor
