// Follows symptoms down the call graph to the deepest failing hop. Pure; any thread.
#pragma once

#include <span>

#include "server/problems/symptom.h"

namespace mesh::server {

struct TracedSymptom {
  std::size_t root = 0;  // index of the symptom that explains it, or its own
  std::size_t hops = 0;  // from that symptom
};

// One result for each symptom.
[[nodiscard]] std::vector<TracedSymptom> trace_symptoms(std::span<const Symptom> symptoms);

}  // namespace mesh::server
