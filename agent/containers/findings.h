// What `meshctl doctor` and `meshctl explain` report about containers. Any thread; does not block.
#pragma once

#include "agent/containers/state.h"
#include "agent/doctor/finding.h"
#include "agent/state/local_state.h"

namespace mesh::agent::containers {

[[nodiscard]] doctor::Findings container_findings(const State& state);

// Corrects the proxy's explanation, which knows only of attached namespaces and of processes on the host.
void explain_containers(const State& state, const LocalState& local, const std::string& source,
                        const std::string& destination, doctor::Findings& findings);

}  // namespace mesh::agent::containers
