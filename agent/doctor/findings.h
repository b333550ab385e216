// Facts about a host -> findings, each with what to do. Pure; any thread.
#pragma once

#include <vector>

#include "agent/doctor/facts.h"
#include "model/telemetry/finding.h"

namespace mesh::agent {

inline constexpr Duration kCatalogAgeWarning = seconds(30);
inline constexpr Duration kStrangerTold = minutes(10);

// All of them, in a fixed order: what is wrong elsewhere often follows from what stands further up.
[[nodiscard]] std::vector<model::Finding> findings_of(const DoctorFacts& facts);

}  // namespace mesh::agent
