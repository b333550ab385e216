// The response of /v1/mesh/drain and /v1/mesh/undrain, and what a drain leaves of a service. Pure; any
// thread.
#pragma once

#include "model/catalog/catalog.h"
#include "model/service/drain_evidence.h"

namespace mesh::model {

#define MESH_DRAIN_INSTANCE_FIELDS(F)                                                             \
  F(1, std::string, id, "ID", "")                                                                 \
  F(2, std::string, service, "Service", "")                                                       \
  F(3, bool, drained, "Drained", "it or its host is in maintenance mode")                         \
  F(4, CheckStatus, status, "Status", "of its checks, apart from maintenance mode")               \
  F(5, std::uint32_t, healthy_elsewhere, "HealthyElsewhere", "instances that can take its calls") \
  F(6, std::uint64_t, requests, "Requests", "HTTP requests in flight")                            \
  F(7, std::uint64_t, connections, "Connections", "other open connections")                       \
  F(8, bool, dialed_directly, "DialedDirectly", "captured callers do not leave it", kOmitEmpty)
struct DrainInstance {
  MESH_MESSAGE(DrainInstance, MESH_DRAIN_INSTANCE_FIELDS)
};

#define MESH_DRAIN_STATUS_FIELDS(F)                                                            \
  F(1, std::string, node, "Node", "")                                                          \
  F(2, bool, drained, "Drained", "the instance or host itself is in maintenance mode")         \
  F(3, bool, published, "Published", "the catalog has the same state")                         \
  F(4, std::uint64_t, requests, "Requests", "of all instances")                                \
  F(5, std::uint64_t, connections, "Connections", "also the unattributed ones")                \
  F(6, ListOf<std::string>, last_of, "LastOf", "services with no healthy instance without it") \
  F(7, ListOf<DrainInstance>, instances, "Instances", "those that the caller may read")        \
  F(8, std::optional<DrainEvidence>, evidence, "Evidence", "older agents have none", kOmitEmpty)
struct DrainStatus {
  MESH_MESSAGE(DrainStatus, MESH_DRAIN_STATUS_FIELDS)
};

struct DrainEffect {
  std::uint32_t healthy_elsewhere = 0;
  // The service, or each "SUBSET.SERVICE", whose last healthy instance the drain removes. The name ends in
  // " (port NAME)" if that holds only for some of its ports.
  std::vector<std::string> last_of{};
};
// The effect on `service` of draining an instance of the node, or all of them if `instance_id` is empty. It
// is the same before and after the drain. Only instances to which the proxy can route count.
[[nodiscard]] DrainEffect drain_effect(const Catalog& catalog, const std::string& service, const NodeId& node,
                                       std::string_view instance_id);

}  // namespace mesh::model
