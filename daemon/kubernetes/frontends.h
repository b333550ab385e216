// Maps the addresses of pods and Services to the pods in the mesh, as kube-proxy and the portmap plugin
// would. Pure; any thread.
#pragma once

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "agent/containers/state.h"
#include "agent/proxy/balancing/frontends.h"
#include "daemon/kubernetes/objects.h"

namespace mesh::kubernetes {

// For each namespace's Services without a selector: ports times endpoints times addresses. Without it, a
// user of any namespace could make every node's plan too large.
inline constexpr std::size_t kCustomBackendsMax = 100'000;

struct PlannedPod {
  const std::string& key;
  const Pod& pod;
  std::set<std::uint16_t> target_ports{};  // of its namespace's Services
  agent::containers::Container container{};

  [[nodiscard]] bool is_meshed() const { return !pod.opted_out && !pod.host_network; }
  // Whether calls to the port go through the mesh.
  [[nodiscard]] bool protects(std::uint16_t port) const {
    return is_meshed() && container.failure.empty() &&
           std::ranges::count(container.firewall.open_ports, port) == 0;
  }
};

// An endpoint of one port of a Service.
struct ServiceTarget {
  std::uint16_t service_port = 0;
  std::uint16_t port = 0;
  bool ipv6 = false;
  const PlannedPod* pod = nullptr;  // null if the address belongs to no pod in the mesh
  SliceEndpoint endpoint;
};
using ServiceTargets = std::map<std::string, std::vector<ServiceTarget>>;  // by Service

// Also sets the pods' target_ports. The result points into `pods`.
[[nodiscard]] ServiceTargets find_targets(const Cluster& cluster, std::vector<PlannedPod>& pods);

struct Frontends {
  proxy::FrontendTable table;
  // The Services whose calls through the mesh skip an endpoint that kube-proxy would use.
  std::set<std::string> split_services;
};
// As `node` sees them. Call this once the pods have their containers.
[[nodiscard]] Frontends make_frontends(const Cluster& cluster, const std::vector<PlannedPod>& pods,
                                       const ServiceTargets& targets, const std::string& node);

}  // namespace mesh::kubernetes
