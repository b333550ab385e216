// How `meshctl protect` shows a plan and its verification. Main thread.
#pragma once

#include <string>
#include <vector>

#include "model/protect/plan.h"

namespace mesh::cli {

// Whether a host reports a port that other hosts can connect to.
[[nodiscard]] bool has_open_ports(const model::ServicePlan& plan);

// The state, the callers with what they need, the gaps, and the changes or what blocks them.
[[nodiscard]] std::string protect_plan_text(const model::ServicePlan& plan);
[[nodiscard]] std::string port_probes_text(const std::vector<model::PortProbe>& probes);

// --except and --public apply to every service of a command. Warns of each service that they would open for
// the sake of another one's caller.
[[nodiscard]] std::vector<std::string> needless_opening_warnings(const std::vector<model::ServicePlan>& plans,
                                                                 const std::vector<std::string>& except,
                                                                 bool is_public);

}  // namespace mesh::cli
