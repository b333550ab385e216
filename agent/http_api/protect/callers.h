// Lists the recorded callers of a service, and decides what each needs in order to survive the service's
// protection. Pure; any thread.
#pragma once

#include <string>
#include <vector>

#include "agent/http_api/protect/service_rules.h"
#include "model/telemetry/flow.h"

namespace mesh::agent {

// Agents report known callers once a minute, so a caller that was seen this recently may still be active.
inline constexpr Duration kCallerReportLag = minutes(2);

struct CallerInputs {
  const model::Catalog& catalog;
  const model::FlowsResponse& record;
  const std::string& service;
  const ServiceRules& rules;
  const model::Protection& wanted;
  // A caller that was last seen before this time needs nothing from the operator. It still gets its rule.
  WallTime ignored_before{};
};

// `enforced` has the rules of the protected service, before any is added for a caller.
[[nodiscard]] std::vector<model::PlannedCaller> plan_callers(const CallerInputs& inputs,
                                                             const model::IntentionRules& enforced);

// The identities whose calls go through the mesh and succeed now, but that `after` would deny.
[[nodiscard]] std::vector<std::string> mesh_callers_denied_by(const CallerInputs& inputs,
                                                              const model::IntentionRules& after);

}  // namespace mesh::agent
