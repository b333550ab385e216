#include "model/catalog/address_index.h"

#include "model/names.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(InstanceAddress, MESH_INSTANCE_ADDRESS_FIELDS)
MESH_MESSAGE_TABLE(NodeAddresses, MESH_NODE_ADDRESSES_FIELDS)

NodeAddresses addresses_on(const Catalog& catalog, std::string_view node_id) {
  if (catalog.is_partial()) {
    const PackedAddresses* row = catalog.address_rows().find(node_id);
    if (row == nullptr) return {};
    auto decoded = decode<NodeAddresses>(row->packed);
    return decoded.ok() ? std::move(decoded).value() : NodeAddresses{};
  }
  const Node* node = catalog.node(node_id);
  if (node == nullptr) return {};
  NodeAddresses out{node->address, {}};
  for (const ServiceInstance* instance : catalog.instances_on(node_id)) {
    const std::string address = instance->address == node->address ? std::string() : instance->address;
    for (const ServicePort& port : instance->ports)
      out.ports.push_back({fold_name(instance->name), address, port.port, port.name});
  }
  return out;
}

}  // namespace mesh::model
