// Instances whose processes the kernel has killed for lack of memory. Pure; any thread.
#pragma once

#include "agent/doctor/facts.h"
#include "agent/doctor/finding.h"

namespace mesh::agent::doctor {

[[nodiscard]] Findings memory_kill_findings(const std::vector<MemoryKillFact>& instances);

}  // namespace mesh::agent::doctor
