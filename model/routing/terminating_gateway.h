// Terminating gateways carry mesh traffic to external instances: those registered through the catalog API,
// which no agent serves. A host is a gateway if its agent has a service of kind terminating-gateway; the
// entry of the same name links services to it. Pure; any thread. Results point into the catalog.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "model/catalog/catalog.h"

namespace mesh::model {

// The entry's settings for a service: by exact name, or else the wildcard. Null if it is not linked.
[[nodiscard]] const GatewayBackend* linked_service(const ConfigEntry& gateway, std::string_view service);
[[nodiscard]] bool is_external(const ServiceInstance& instance);

// The folded names of the gateways whose entries link this service.
[[nodiscard]] std::vector<std::string> terminating_gateway_names(const Catalog& catalog,
                                                                 std::string_view service);
[[nodiscard]] bool has_external_instances(const Catalog& catalog, std::string_view service);
// The gateway instances that serve this service.
[[nodiscard]] std::vector<InstanceView> terminating_gateways_of(const Catalog& catalog,
                                                                std::string_view service);

struct TerminatedInstance {
  InstanceView view;
  const GatewayBackend* link = nullptr;
};
// The external instances that a node serves.
[[nodiscard]] std::vector<TerminatedInstance> terminated_instances(const Catalog& catalog,
                                                                   const NodeId& node_id);
[[nodiscard]] bool terminates_service(const Catalog& catalog, const NodeId& node_id,
                                      std::string_view service);

// The external instance as a gateway presents it. Its ID is unique across external nodes. Settings that would
// open listeners, read files or identify processes on the gateway host are omitted.
[[nodiscard]] ServiceInstance instance_at_gateway(const InstanceView& external);

}  // namespace mesh::model
