// What `meshctl doctor` and `meshctl explain` report about containers. Any thread; does not block.
#pragma once

#include "agent/containers/state.h"
#include "agent/doctor/finding.h"
#include "agent/state/local_state.h"

namespace mesh::agent::containers {

[[nodiscard]] doctor::Findings container_findings(const State& state);

// Warns if this host has a container engine's bridge. For hosts without container_engines.
[[nodiscard]] doctor::Findings unknown_engine_findings();

// Warns of services with `exposure` at an address that the host does not have, such as a container's.
[[nodiscard]] doctor::Findings unguarded_address_findings(const LocalState& local);

// Corrects the proxy's explanation, which knows only of attached namespaces and of processes on the host.
void explain_containers(const State& state, const LocalState& local, const std::string& source,
                        const std::string& destination, doctor::Findings& findings);

}  // namespace mesh::agent::containers
