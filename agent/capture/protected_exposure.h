// How a service's Protection tightens the exposure that this host's files declare. Pure; any thread.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "model/policy/protection.h"
#include "model/service/service.h"

namespace mesh::agent {

using Protections = MapOf<model::Protection>;  // by folded service name
using ProtectionsPtr = std::shared_ptr<const Protections>;

struct PortExposure {
  model::Exposure exposure = model::Exposure::Open;
  ListOf<std::string> except{};

  friend bool operator==(const PortExposure&, const PortExposure&) = default;
};

// Never milder than `declared`.
[[nodiscard]] PortExposure protected_exposure(const PortExposure& declared, const Protections& protections,
                                              std::string_view service);

// Whether an entry of service_settings identifies its ports, so that a registration cannot choose any.
[[nodiscard]] bool identifies_ports(const model::ServiceDefinition& settings);

struct DeclaredServices {
  std::vector<model::ServiceDefinition> services{};
  std::vector<model::ServiceDefinition> settings{};
};
// Leaves a definition unchanged if its ports would exceed kGuardedPortsMax.
[[nodiscard]] DeclaredServices with_protections(DeclaredServices declared, const Protections& protections);

}  // namespace mesh::agent
