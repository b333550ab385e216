// Describes the state of a drain: its effect, what it still waits for, and what it does not cover. Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "model/service/drain.h"
#include "model/telemetry/caller_record.h"

namespace mesh::cli {

// Why a drain or undrain has not finished.
struct DrainObstacle {
  std::string text{};  // printable; completes "after 5m0s ..."
  Duration ago{};      // since it was last observed
};

// Without evidence from the agent, this reports only the calls that are open now.
[[nodiscard]] std::optional<DrainObstacle> drain_obstacle(const model::DrainStatus& status, bool strict);
[[nodiscard]] std::optional<DrainObstacle> undrain_obstacle(const model::DrainStatus& status);

[[nodiscard]] std::string drain_effect_text(const model::DrainStatus& status);
// What the agent cannot observe.
[[nodiscard]] std::vector<std::string> drain_blind_spots(const model::DrainStatus& status);
// The callers that bypass the mesh, and the blind spots.
[[nodiscard]] std::vector<std::string> drain_warnings(const model::DrainStatus& status);
// A line with the service's own members that still call through the mesh, or nothing.
[[nodiscard]] std::string drain_members_text(const model::DrainStatus& status);

// For a preview, which has not watched the instances itself. Each returns one warning or none.
[[nodiscard]] std::vector<std::string> recorded_direct_warnings(const model::DrainStatus& status,
                                                                const std::vector<model::DirectFlow>& recent);
[[nodiscard]] std::vector<std::string> stopped_agent_warnings(const std::vector<std::string>& nodes);

}  // namespace mesh::cli
