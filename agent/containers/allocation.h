// What Nomad's client has confirmed about an allocation, and the rules by which meshd-netns matches sidecar
// requests against it (docs/internals/formats/netns.md). No I/O; any thread.
#pragma once

#include <string>
#include <vector>

#include "agent/containers/state.h"
#include "net/address.h"

namespace mesh::agent::containers {

inline constexpr std::size_t kAllocationSidecarsMax = 64;

// Sent as JSON by the bootstrap command, which sets ProxyID, or by the CNI plugin, which sets Netns.
#define MESH_CONFIRMATION_FIELDS(F)                                                \
  F(1, std::string, allocation, "Allocation", "")                                  \
  F(2, std::string, group, "Group", "")                                            \
  F(3, std::string, proxy_id, "ProxyID", "")                                       \
  F(4, std::string, service, "Service", "")                                        \
  F(5, std::string, engine, "Engine", "Docker's socket, if it is not the default") \
  F(6, std::string, netns, "Netns", "")                                            \
  F(7, ListOf<std::uint32_t>, open_ports, "OpenPorts", "inbound TCP ports that stay open")
struct Confirmation {
  MESH_MESSAGE(Confirmation, MESH_CONFIRMATION_FIELDS)
};

#define MESH_ALLOCATION_FIELDS(F)                                                   \
  F(1, std::string, netns, "Netns", "")                                             \
  F(2, MapOf<std::string>, services, "Services", "the service name by instance ID") \
  F(3, bool, transparent, "Transparent", "the CNI plugin has run")                  \
  F(4, ListOf<std::uint32_t>, open_ports, "OpenPorts", "")
struct Allocation {
  MESH_MESSAGE(Allocation, MESH_ALLOCATION_FIELDS)
};

[[nodiscard]] bool is_allocation_id(std::string_view text);
[[nodiscard]] Result<Confirmation> parse_confirmation(std::string_view json);
// The ID of the application's instance. REQUIRES a parsed confirmation from the bootstrap command.
[[nodiscard]] std::string confirmed_instance(const Confirmation& confirmation);
// An instance keeps the service name of its first confirmation. After an error, nothing has changed.
[[nodiscard]] Status add_confirmation(const Confirmation& confirmation, Allocation& allocation);

// Admits the sidecars of one allocation. The kernel would let two of them share a listener's address, and
// with it their callers, so conflicts are rejected here.
class SidecarAdmission {
 public:
  // Returns the workload to attach, or one with `failure` set. `allocation` is null if it is unconfirmed.
  [[nodiscard]] Container admit(const SidecarRequest& request, const Allocation* allocation);

 private:
  Status check(const SidecarRequest& request, const Allocation* allocation);

  std::vector<net::Address> listeners_;
  bool has_transparent_ = false;
};

// The address of a sidecar's direct and exposed ports.
[[nodiscard]] Result<net::IpAddress> bind_address_of(const SidecarRequest& request);

}  // namespace mesh::agent::containers
