// How `meshctl protect` shows a plan and its verification. Main thread.
#pragma once

#include <string>
#include <vector>

#include "model/protect/plan.h"

namespace mesh::cli {

// The state, the callers with what they need, the gaps, and the changes or what blocks them.
[[nodiscard]] std::string protect_plan_text(const model::ServicePlan& plan);
[[nodiscard]] std::string port_probes_text(const std::vector<model::PortProbe>& probes);

}  // namespace mesh::cli
