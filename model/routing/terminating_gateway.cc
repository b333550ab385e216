#include "model/routing/terminating_gateway.h"

#include <algorithm>

#include "base/hash.h"
#include "model/names.h"

namespace mesh::model {
namespace {

bool is_terminating_gateway(const ServiceInstance& instance) {
  return instance.owner == Owner::Agent && instance.kind == ServiceKind::TerminatingGateway;
}

}  // namespace

const GatewayBackend* linked_service(const ConfigEntry& gateway, std::string_view service) {
  const GatewayBackend* wildcard = nullptr;
  for (const GatewayBackend& link : gateway.services) {
    if (same_name(link.name, service)) return &link;
    if (link.name == kAnyService) wildcard = &link;
  }
  return wildcard;
}

bool is_external(const ServiceInstance& instance) {
  return instance.owner != Owner::Agent && instance.kind == ServiceKind::Typical && !instance.connect->native;
}

std::vector<std::string> terminating_gateway_names(const Catalog& catalog, std::string_view service) {
  std::vector<std::string> names;
  for (const ConfigEntry* entry : catalog.config_entries(ConfigKind::TerminatingGateway))
    if (linked_service(*entry, service) != nullptr) names.push_back(fold_name(entry->name));
  return names;
}

bool has_external_instances(const Catalog& catalog, std::string_view service) {
  return std::ranges::any_of(catalog.instances_of(service),
                             [](const InstanceView& view) { return is_external(*view.instance); });
}

std::vector<InstanceView> terminating_gateways_of(const Catalog& catalog, std::string_view service) {
  std::vector<InstanceView> gateways;
  for (const std::string& name : terminating_gateway_names(catalog, service))
    for (InstanceView& view : catalog.instances_of(name))
      if (is_terminating_gateway(*view.instance)) gateways.push_back(std::move(view));
  return gateways;
}

std::vector<TerminatedInstance> terminated_instances(const Catalog& catalog, const NodeId& node_id) {
  std::vector<TerminatedInstance> out;
  for (const ServiceInstance* gateway : catalog.instances_on(node_id)) {
    if (!is_terminating_gateway(*gateway)) continue;
    const ConfigEntry* entry = catalog.config_entry(ConfigKind::TerminatingGateway, gateway->name);
    if (entry == nullptr) continue;
    for (const Name* name : catalog.mesh_names()) {
      const GatewayBackend* link = linked_service(*entry, name->service);
      if (link == nullptr) continue;
      for (InstanceView& view : catalog.instances_of(name->service))
        if (is_external(*view.instance)) out.push_back({std::move(view), link});
    }
  }
  return out;
}

bool terminates_service(const Catalog& catalog, const NodeId& node_id, std::string_view service) {
  return std::ranges::any_of(terminating_gateways_of(catalog, service),
                             [&](const InstanceView& view) { return view.node->id == node_id; }) &&
         has_external_instances(catalog, service);
}

ServiceInstance instance_at_gateway(const InstanceView& external) {
  const ServiceInstance& source = *external.instance;
  ServiceInstance out;
  out.id = fmt::format("{}@{:016x}", source.name, xxh3_64(key_on_node(source.node_id, source.id)));
  out.name = source.name;
  out.address = source.address.empty() ? external.node->address : source.address;
  out.port = source.port;
  out.ports = source.ports;
  out.weights = source.weights;
  out.timeouts = source.timeouts;
  out.limits = source.limits;
  out.http = source.http;
  out.proxy_protocol = source.proxy_protocol;
  return out;
}

}  // namespace mesh::model
