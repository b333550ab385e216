// What changed around a service whose own calls are slow or fail. Pure; any thread.
#pragma once

#include "server/problems/causes.h"

namespace mesh::server {

struct Clue {
  model::Problem suspect;  // its rule, cause, events and actions
  bool decisive = false;   // otherwise it is only a lead
};

// More load, fewer instances, and changes of the service's neighbors, in that order.
[[nodiscard]] std::vector<Clue> find_clues(const LocatedSymptom& located, const CauseContext& context);
// Adds to the cause which dependencies do not explain the symptom, and which were not measured.
void account_for_dependencies(model::Problem& problem, const LocatedSymptom& located,
                              const CauseContext& context);

}  // namespace mesh::server
