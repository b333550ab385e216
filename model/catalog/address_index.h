// The address index: where each instance listens, which is all that transparent capture needs to know.
#pragma once

#include "model/catalog/catalog.h"

namespace mesh::model {

#define MESH_INSTANCE_ADDRESS_FIELDS(F)                                                     \
  F(1, std::string, service, "Service", "lower case")                                       \
  F(2, std::string, address, "Address", "empty: that of the node")                          \
  F(3, std::uint16_t, port, "Port", "")                                                     \
  F(4, std::string, port_name, "PortName", "")                                              \
  F(5, bool, dialed_directly, "DialedDirectly", "by the instance's definition", kOmitEmpty) \
  F(6, std::uint16_t, mesh_port, "MeshPort", "of a UDP port", kOmitEmpty)                   \
  F(7, std::uint16_t, last_port, "LastPort", "of a range", kOmitEmpty)                      \
  F(8, std::string, instance, "Instance", "the ID of a range's instance", kOmitEmpty)       \
  F(9, bool, interchangeable, "Interchangeable", "by the instance's definition", kOmitEmpty)
struct InstanceAddress {
  MESH_MESSAGE(InstanceAddress, MESH_INSTANCE_ADDRESS_FIELDS)
};

#define MESH_NODE_ADDRESSES_FIELDS(F)                                                             \
  F(1, std::string, address, "Address", "of the node")                                            \
  F(2, ListOf<InstanceAddress>, ports, "Ports", "in order of instance ID")                        \
  F(3, ListOf<InstanceAddress>, secondary, "Secondary", "released agents skip these", kOmitEmpty) \
  F(4, ListOf<InstanceAddress>, udp, "UDP", "released agents skip these", kOmitEmpty)             \
  F(5, ListOf<InstanceAddress>, ranges, "Ranges", "released agents skip these", kOmitEmpty)
struct NodeAddresses {
  MESH_MESSAGE(NodeAddresses, MESH_NODE_ADDRESSES_FIELDS)
};

// The tagged address in which an agent reports that an instance's host name resolves to its own host.
// Released servers and agents preserve tagged addresses, so this needs no command level.
inline constexpr std::string_view kHostAddressTag = "meshd_host";

// Followed by a number, the tagged addresses in which an agent reports an instance's secondary addresses: the
// tagged and floating ones that its host has now.
inline constexpr std::string_view kSecondaryAddressTag = "meshd_secondary_";

[[nodiscard]] inline bool is_secondary_tag(std::string_view tag) {
  return tag.starts_with(kSecondaryAddressTag);
}
[[nodiscard]] std::vector<InstanceAddress> secondary_addresses(const ServiceInstance& instance);

// Whether its definition has dialed_directly. A config entry can set that too; see route_chain.h.
[[nodiscard]] inline bool has_dialed_directly(const ServiceInstance& instance) {
  return !instance.tagged_addresses.empty() && instance.tagged_addresses.contains(kDialedDirectlyTag);
}

// Whether its definition has `dialed_directly: false`.
[[nodiscard]] inline bool is_declared_interchangeable(const ServiceInstance& instance) {
  return !has_dialed_directly(instance) && instance.tagged_addresses.contains(kInterchangeableTag);
}

// Whether `address` is the node's name, NODE.node.DOMAIN or NODE.node.DATACENTER.DOMAIN.
[[nodiscard]] bool names_node(const Node& node, std::string_view address);

// Where other hosts reach the instance. A name of its own host becomes an IP address; other names remain.
[[nodiscard]] const std::string& reachable_address(const Node& node, const ServiceInstance& instance);

// Empty for an unknown node, and in a partial catalog that does not hold Topic::addresses().
[[nodiscard]] NodeAddresses addresses_on(const Catalog& catalog, std::string_view node_id);

}  // namespace mesh::model
