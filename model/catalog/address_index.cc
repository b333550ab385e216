#include "model/catalog/address_index.h"

#include <set>

#include "model/names.h"
#include "model/releases.h"
#include "model/service/port_ranges.h"
#include "model/service/sidecar.h"
#include "model/service/udp_ports.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(InstanceAddress, MESH_INSTANCE_ADDRESS_FIELDS)
MESH_MESSAGE_TABLE(NodeAddresses, MESH_NODE_ADDRESSES_FIELDS)

bool names_node(const Node& node, std::string_view address) {
  if (address.ends_with('.')) address.remove_suffix(1);
  const auto skip = [&address](std::string_view prefix) {
    if (!same_name(address.substr(0, prefix.size()), prefix)) return false;
    address.remove_prefix(prefix.size());
    return true;
  };
  if (!skip(node.name)) return false;
  if (address.empty()) return true;
  return skip(".node.") && (address.find('.') == std::string_view::npos || skip(node.datacenter + "."));
}

const std::string& reachable_address(const Node& node, const ServiceInstance& instance) {
  if (instance.address.empty()) return node.address;
  if (is_ip(instance.address)) return instance.address;
  const auto tag = instance.tagged_addresses.find(std::string(kHostAddressTag));
  if (tag == instance.tagged_addresses.end() || instance.owner != Owner::Agent)
    return names_node(node, instance.address) ? node.address : instance.address;
  // Debian resolves its own name to 127.0.1.1.
  const std::string& ip = tag->second.address;
  return ip.starts_with("127.") || ip == "::1" ? node.address : ip;
}

std::vector<InstanceAddress> secondary_addresses(const ServiceInstance& instance) {
  std::vector<InstanceAddress> out;
  if (instance.owner != Owner::Agent) return out;
  for (const auto& [tag, at] : instance.tagged_addresses) {
    if (!is_secondary_tag(tag) || at.address.empty()) continue;
    for (const ServicePort& port : instance.ports)
      if (port.port == at.port)
        out.push_back({fold_name(instance.name), at.address, at.port, port.name, true});
  }
  return out;
}

// Older agents pass on any tagged address.
static bool lets_registrations_set_ranges(const Node& node) { return !host_supports(node, kPortRangesLevel); }

// Only at addresses that its host has, because a range claims far more than a port.
static void add_port_ranges(const ServiceInstance& instance, bool at_node_address, NodeAddresses& out) {
  const PortRanges ranges = reported_ranges(instance);
  if (ranges.empty()) return;
  std::set<std::string> addresses;
  if (at_node_address) addresses.insert(out.address);
  for (const InstanceAddress& one : secondary_addresses(instance)) addresses.insert(one.address);
  for (const std::string& address : addresses)
    for (const PortRange& range : ranges)
      out.ranges.push_back({.service = fold_name(instance.name),
                            .address = address,
                            .port = range.first,
                            .last_port = range.last,
                            .instance = instance.id});
}

NodeAddresses addresses_on(const Catalog& catalog, std::string_view node_id) {
  if (catalog.is_partial()) {
    const PackedAddresses* row = catalog.address_rows().find(node_id);
    if (row == nullptr) return {};
    auto decoded = decode<NodeAddresses>(row->packed);
    return decoded.ok() ? std::move(decoded).value() : NodeAddresses{};
  }
  const Node* node = catalog.node(node_id);
  if (node == nullptr) return {};
  NodeAddresses out{.address = node->address};
  for (const ServiceInstance* instance : catalog.instances_on(node_id)) {
    std::string address = reachable_address(*node, *instance);
    // These keep the address spelled out, so that they yield to the application that has the host's port.
    const bool yields = instance->owner == Owner::Catalog
                            ? !node->version.empty()
                            : instance->address.empty() && !nomad_allocation_of(instance->id).empty();
    if (address == node->address && !yields) address.clear();
    const bool direct = has_dialed_directly(*instance);
    for (const ServicePort& port : instance->ports) {
      out.ports.push_back({fold_name(instance->name), address, port.port, port.name, direct});
      out.ports.back().interchangeable = is_declared_interchangeable(*instance);
    }
    for (InstanceAddress& one : secondary_addresses(*instance)) out.secondary.push_back(std::move(one));
    for (const UdpPort& port : udp_ports_of(*instance))
      out.udp.push_back({fold_name(instance->name), address, port.port, {}, direct, port.mesh_port});
    if (!lets_registrations_set_ranges(*node)) add_port_ranges(*instance, address.empty(), out);
  }
  return out;
}

}  // namespace mesh::model
