// Applies the services and checks of the configuration files to a copy of the local state. No I/O.
#pragma once

#include <string>
#include <vector>

#include "agent/state/local_state.h"
#include "base/result.h"
#include "base/time.h"

namespace mesh::agent {

struct LocalConfig {
  LocalState state;
  std::vector<std::string> check_ids;  // from the top-level `checks` key
};

// Replaces everything that the previous configuration registered. Checks that remain keep their status, and
// services registered through the API are retained. Fails if any service or check cannot be registered.
[[nodiscard]] Result<LocalConfig> apply_local_config(
    const LocalConfig& previous, const std::vector<model::ServiceDefinition>& services,
    const std::vector<model::CheckDefinition>& checks, WallTime now,
    const std::vector<model::ServiceDefinition>& settings = {});

// The definitions whose ports are guarded: the services, and the settings with the ports that they declare
// and those on which their processes listen. The latter are omitted as far as they exceed the host's limit.
[[nodiscard]] std::vector<model::ServiceDefinition> guarded_services(
    const std::vector<model::ServiceDefinition>& services,
    const std::vector<model::ServiceDefinition>& settings, const AddressesByInstance& found);

}  // namespace mesh::agent
