// The address index: where each instance listens, which is all that transparent capture needs to know.
#pragma once

#include "model/catalog/catalog.h"

namespace mesh::model {

#define MESH_INSTANCE_ADDRESS_FIELDS(F)                            \
  F(1, std::string, service, "Service", "lower case")              \
  F(2, std::string, address, "Address", "empty: that of the node") \
  F(3, std::uint16_t, port, "Port", "")                            \
  F(4, std::string, port_name, "PortName", "")
struct InstanceAddress {
  MESH_MESSAGE(InstanceAddress, MESH_INSTANCE_ADDRESS_FIELDS)
};

#define MESH_NODE_ADDRESSES_FIELDS(F)                  \
  F(1, std::string, address, "Address", "of the node") \
  F(2, ListOf<InstanceAddress>, ports, "Ports", "in order of instance ID")
struct NodeAddresses {
  MESH_MESSAGE(NodeAddresses, MESH_NODE_ADDRESSES_FIELDS)
};

// The tagged address in which an agent reports that an instance's host name resolves to its own host.
// Released servers and agents preserve tagged addresses, so this needs no command level.
inline constexpr std::string_view kHostAddressTag = "meshd_host";

// Whether `address` is the node's name, NODE.node.DOMAIN or NODE.node.DATACENTER.DOMAIN.
[[nodiscard]] bool names_node(const Node& node, std::string_view address);

// Where other hosts reach the instance. A name of its own host becomes an IP address; other names remain.
[[nodiscard]] const std::string& reachable_address(const Node& node, const ServiceInstance& instance);

// Empty for an unknown node, and in a partial catalog that does not hold Topic::addresses().
[[nodiscard]] NodeAddresses addresses_on(const Catalog& catalog, std::string_view node_id);

}  // namespace mesh::model
