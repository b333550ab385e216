// Sidecars that the agent serves in place of Envoy. A sidecar's port is the direct mutual TLS port of its
// instance, and `direct_port` is short for a sidecar with only a port. Pure; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "model/service/service.h"

namespace mesh::model {

inline constexpr std::uint16_t kSidecarPortMax = 21255;  // of assigned ports, as in Consul
inline constexpr std::size_t kExposedPathsMax = 32;

// The tagged address under which an instance's catalog row carries its direct port. Released servers and
// agents preserve tagged addresses, so this needs no command level.
inline constexpr std::string_view kDirectAddressTag = "meshd_direct";

// An HTTP path that clients reach without mutual TLS, such as a health check.
struct ExposedPath {
  std::string path;  // matched exactly
  std::uint16_t listener_port = 0;
  std::uint16_t local_port = 0;        // of the application, on 127.0.0.1
  Protocol protocol = Protocol::Http;  // or Http2
  bool operator==(const ExposedPath&) const = default;
};

// The listeners of a sidecar. Its upstreams are among those of the instance.
struct DirectListener {
  // The Nomad allocation whose namespace holds the listeners; empty: the host. Only the service ID claims
  // this.
  std::string allocation;
  std::string bind_address;  // an IP address; empty (host only): that of the mesh port
  std::uint16_t bind_port = 0;
  // The rest is set only for an allocation.
  std::vector<ExposedPath> exposed;
  bool transparent = false;
  std::uint16_t outbound_port = 0;  // of a transparent proxy
  bool operator==(const DirectListener&) const = default;
};

// Where other hosts reach the direct port of a catalog row; null if it has none. The address may be a host
// name.
[[nodiscard]] const ServiceAddress* direct_address_of(const ServiceInstance& row);

// Whether an agent listed this row for a sidecar. It has a port but no mesh ports, so it is not callable.
[[nodiscard]] inline bool is_sidecar_row(const ServiceInstance& row) {
  return row.kind == ServiceKind::ConnectProxy && row.port != 0 && row.ports.empty();
}

// The allocation in the ID of a Nomad group service (_nomad-task-ALLOCATION-group-...); empty for other IDs.
[[nodiscard]] std::string_view nomad_allocation_of(std::string_view service_id);

// `sidecar` is a result of sidecar_of() with a port.
[[nodiscard]] DirectListener direct_listener_of(const ServiceInstance& sidecar, std::string_view allocation);

// The sidecar's own checks, or else Consul's defaults, whose TCP check connects to `tcp_target`. One of them
// is always an alias of the instance. REQUIRES a sidecar or a direct port.
[[nodiscard]] std::vector<CheckDefinition> sidecar_checks_of(const ServiceDefinition& definition,
                                                             const std::string& tcp_target);

// Invalid: the sidecar cannot be registered as a service.
[[nodiscard]] Status check_sidecar(const ServiceDefinition& definition);
// Invalid: an API registration relies on something that only Envoy does. For hosts with sidecars enabled.
[[nodiscard]] Status check_connect_support(const ServiceDefinition& definition);
// As connect_warning(), for a service whose sidecar the agent serves.
[[nodiscard]] std::string_view sidecar_warning(const ServiceDefinition& definition);

}  // namespace mesh::model
