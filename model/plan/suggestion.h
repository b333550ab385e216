// Suggests intentions for the recorded callers, for meshctl and /v1/mesh/suggest. Pure; any thread.
#pragma once

#include "model/telemetry/flow_policy.h"

namespace mesh::model {

enum class SuggestionScope : std::uint8_t {
  Paths,  // the recorded methods and paths of the calls through the mesh
  Pairs,  // everything between two services, also if the caller still connects directly
};

// For the calls to `service`, or to all services if it is empty. REQUIRES a record without hidden names.
[[nodiscard]] Proposal suggest(const FlowsResponse& record, std::string_view service,
                               const std::vector<Intention>& present, SuggestionScope scope);

}  // namespace mesh::model
