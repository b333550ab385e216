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
// The lasting listeners in a service's port ranges are guarded as ports too, because only that resets a connection.
//
// `files` are the definitions before any protection applies. Only they can take a port out of another service's range.
[[nodiscard]] std::vector<GuardedPort> guarded_ports(const std::vector<model::ServiceDefinition>& services, const AddressesByInstance& found,
                                                     const std::vector<model::ServiceDefinition>& files);
[[nodiscard]] inline std::vector<GuardedPort> guarded_ports(const std::vector<model::ServiceDefinition>& services,
                                                            const AddressesByInstance& found = {}) {
  return guarded_ports(services, found, services);
}

// For the services with port ranges that are not open. Those with the same process rule share a guard.
[[nodiscard]] std::vector<GuardedProcess> guarded_processes(const std::vector<model::ServiceDefinition>& services,
                                                            const std::vector<model::ServiceDefinition>& files);

}  // namespace mesh::agent
