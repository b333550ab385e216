// Derives a node's workloads and the cluster's frontends from its objects. Pure; any thread.
#pragma once

#include <string>

#include "agent/containers/state.h"
#include "agent/proxy/balancing/frontends.h"
#include "cli/kubernetes/identities.h"
#include "daemon/kubernetes/objects.h"

namespace mesh::kubernetes {

// The container lacks what only the node knows: the namespace, the address and the name servers. If it is
// invalid, its ports are closed all the same.
#define MESH_LOCAL_POD_FIELDS(F)                                  \
  F(1, std::string, uid, "UID", "")                               \
  F(2, agent::containers::Container, container, "Container", "")  \
  F(3, model::CheckDefinition, health, "Health", "")              \
  F(4, bool, runs, "Runs", "so it must have a network namespace") \
  F(5, std::string, account, "Account", "")
struct LocalPod {
  MESH_MESSAGE(LocalPod, MESH_LOCAL_POD_FIELDS)
};

#define MESH_NODE_PLAN_FIELDS(F)                                                          \
  F(1, MapOf<LocalPod>, pods, "Pods", "by NAMESPACE/NAME")                                \
  F(2, proxy::FrontendTable, frontends, "Frontends", "")                                  \
  F(3, MapOf<std::string>, namespaces, "Namespaces", "as in Cluster")                     \
  F(4, MapOf<Pod>, opted_out, "OptedOut", "the UID and account of the node's other pods") \
  F(15, MapOf<bool>, counted, "Counted", "as in Cluster")                                 \
  F(16, std::string, split_services, "SplitServices", "the first names of Frontends::split_services")
struct Plan {
  MESH_MESSAGE(Plan, MESH_NODE_PLAN_FIELDS)
};

[[nodiscard]] Plan make_plan(const Cluster& cluster, const cli::PodIdentities& identities,
                             const std::string& node);
// For a plan from another process. Error Invalid if it has a setting that no object can cause, such as a
// namespace path, a script check or another account's identity. Accepts every result of make_plan().
[[nodiscard]] Status validate_plan(const Plan& plan, const cli::PodIdentities& identities);

}  // namespace mesh::kubernetes
