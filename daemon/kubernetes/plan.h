// Derives a node's workloads and the cluster's frontends from its objects. Pure; any thread.
#pragma once

#include <map>
#include <string>

#include "agent/containers/state.h"
#include "agent/proxy/balancing/frontends.h"
#include "cli/kubernetes/identities.h"
#include "daemon/kubernetes/objects.h"

namespace mesh::kubernetes {

struct LocalPod {
  std::string uid;
  // Lacks what only the node knows: the namespace, the address and the name servers. If it is invalid, its
  // ports are closed all the same.
  agent::containers::Container container;
  model::CheckDefinition health;
  bool runs = false;  // so it must have a network namespace
};

struct Plan {
  std::map<std::string, LocalPod> pods;  // by NAMESPACE/NAME
  proxy::FrontendTable frontends;
};

[[nodiscard]] Plan make_plan(const Cluster& cluster, const cli::PodIdentities& identities,
                             const std::string& node);

}  // namespace mesh::kubernetes
