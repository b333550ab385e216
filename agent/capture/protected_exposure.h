// How a service's Protection tightens the exposure that this host's files declare. Pure; any thread.
#pragma once

#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "agent/state/found_addresses.h"
#include "model/policy/protection.h"
#include "model/service/service.h"

namespace mesh::agent {

using Protections = MapOf<model::Protection>;  // by folded service name
using ProtectionsPtr = std::shared_ptr<const Protections>;

// The IP addresses and names in the definitions of protected services that lead to this host.
using LocalAddresses = std::set<std::string>;
using LocalAddressesPtr = std::shared_ptr<const LocalAddresses>;

[[nodiscard]] inline bool is_local_address(const LocalAddresses& local, const std::string& address) {
  return address.empty() || local.contains(address);
}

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
// Leaves a definition unchanged if it is not on this host, or if its ports would exceed kGuardedPortsMax.
[[nodiscard]] DeclaredServices with_protections(DeclaredServices declared, const Protections& protections,
                                                const LocalAddresses& local);

// The arguments of guarded_ports() and guarded_processes(). Empty if everything is open.
struct GuardedDefinitions {
  std::vector<model::ServiceDefinition> services{};
  std::vector<model::ServiceDefinition> files{};
  bool finds_ports = false;  // the found addresses may add some

  friend bool operator==(const GuardedDefinitions&, const GuardedDefinitions&) = default;
};
// `in_effect` is `declared` with the protections.
[[nodiscard]] GuardedDefinitions guarded_definitions(DeclaredServices declared, DeclaredServices in_effect,
                                                     const AddressesByInstance& found);

}  // namespace mesh::agent
