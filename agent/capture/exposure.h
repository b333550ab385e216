// Whether other hosts may dial a service's own port, past the mesh: `exposure:` where it is declared. Pure.
#pragma once

#include <vector>

#include "agent/capture/registered.h"
#include "agent/state/found_addresses.h"

namespace mesh::agent {

// The ports of the configured services that are not open. Where services share a port the stricter word holds,
// with the exceptions that they have in common. REQUIRES valid definitions.
//
// Guards follow the configuration, not the registrations: deregistering a service must not open its port.
//
// The ports are followed by overrides, for the foreign addresses of services with ExposureScope::Service. Every other
// address stays guarded, also one that the host gets later.
[[nodiscard]] std::vector<GuardedPort> guarded_ports(const std::vector<model::ServiceDefinition>& services,
                                                     const AddressesByInstance& found = {});

}  // namespace mesh::agent
