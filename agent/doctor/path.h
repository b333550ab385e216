// Selects the instances to probe and turns probe results into findings. Pure; any thread.
#pragma once

#include <optional>
#include <vector>

#include "agent/doctor/finding.h"
#include "agent/proxy/probe/probe.h"
#include "model/telemetry/connection.h"

namespace mesh::agent::doctor {

inline constexpr std::size_t kProbeTargetsMax = 32;  // instance ports per source and destination

struct PathPlan {
  Findings findings{};  // the steps of `explain`, and the reason if targets were skipped
  std::vector<proxy::ProbeTarget> targets{};
};

// Plans no probe that the source has no certificate for, or that policy denies. `only` selects one instance,
// as HOST/ID.
[[nodiscard]] PathPlan plan_path(const proxy::ProxySnapshot& snapshot, const model::ExplainQuestion& question,
                                 std::string_view only = {});

// One finding per hop, up to the hop that failed.
[[nodiscard]] Findings hop_findings(const proxy::ProbeResult& result, std::string_view interface);

// Compares the detected protocol with the declared one. Returns nothing if the probe did not check it.
[[nodiscard]] std::optional<model::Finding> protocol_finding(const proxy::ProbeResult& result);

}  // namespace mesh::agent::doctor
