#include "agent/drain/scope.h"

#include "model/catalog/address_index.h"
#include "model/routing/route_chain.h"
#include "model/routing/terminating_gateway.h"
#include "model/service/udp_ports.h"

namespace mesh::agent {
namespace {

std::set<net::IpAddress> other_members_of(const AgentView& view, const std::string& service) {
  std::set<net::IpAddress> addresses;
  for (const model::InstanceView& other : view.catalog.instances_of(service)) {
    if (other.node->id == view.local.node().id) continue;
    for (const std::string& address : {other.node->address, other.instance->address})
      if (const auto ip = net::IpAddress::parse(address); ip.ok() && !ip->is_loopback())
        addresses.insert(*ip);
  }
  return addresses;
}

void add_drained_ports(DrainedInstance& out, const LocalState& local, const LocalService& service) {
  const model::ServiceInstance& instance = service.instance;
  if (!model::udp_ports_of(instance).empty()) out.blind_spots.emplace_back("it has UDP ports");
  if (!service.socket_path.empty()) out.blind_spots.emplace_back("it listens on a Unix socket");
  for (const model::ServicePort& port : instance.ports)
    if (port.port != 0) out.ports.insert(port.port);
  if (const auto& all = local.found_addresses(); all != nullptr && all->contains(instance.id)) {
    const FoundAddresses& found = all->at(instance.id);
    out.ports.insert(found.range_listeners.begin(), found.range_listeners.end());
    out.foreign = found.foreign;
  }
  if (out.ports.empty()) return;
  if (service.in_namespace) {
    out.blind_spots.emplace_back("it has its own network namespace");
    return out.ports.clear();
  }
  if (instance.address.empty()) return;
  const auto address = net::IpAddress::parse(model::reachable_address(local.node(), instance));
  if (address.ok()) {
    out.address = *address;
    return;
  }
  out.blind_spots.emplace_back("its address is the name of another machine");
  out.ports.clear();
}

DrainedInstance drained_instance(const AgentView& view, const LocalService& service, bool whole_host) {
  const model::Catalog& catalog = view.catalog;
  const model::ServiceInstance& instance = service.instance;
  const bool is_gateway = catalog.config_entry(model::ConfigKind::ApiGateway, instance.name) != nullptr ||
                          catalog.config_entry(model::ConfigKind::IngressGateway, instance.name) != nullptr;
  // An application's ingress stays open while the application is replaced, and sends its clients elsewhere.
  DrainedInstance out{.id = instance.id,
                      .service = instance.name,
                      .dialed_directly = keeps_captured_callers(catalog, instance),
                      .has_ingress = is_gateway || !instance.ingress.empty(),
                      .awaits_outside_clients = whole_host || is_gateway || instance.ports.empty()};
  if (instance.kind == model::ServiceKind::TerminatingGateway) {
    const model::ConfigEntry* entry =
        catalog.config_entry(model::ConfigKind::TerminatingGateway, instance.name);
    for (const auto& external : model::terminated_instances(catalog, view.local.node().id))
      if (entry != nullptr && model::linked_service(*entry, external.view.instance->name) != nullptr)
        out.forwarded.push_back(model::instance_at_gateway(external.view).id);
  }
  // The agent itself listens on a gateway's ports.
  if (!is_gateway) add_drained_ports(out, view.local, service);
  if (!out.ports.empty()) out.member_addresses = other_members_of(view, instance.name);
  return out;
}

}  // namespace

std::vector<const LocalService*> drained_services(const LocalState& local, const std::string& target) {
  std::vector<const LocalService*> services;
  for (const auto& [id, service] : local.services())
    if (!service.draining && (target.empty() || model::same_name(id, target))) services.push_back(&service);
  return services;
}

bool keeps_captured_callers(const model::Catalog& catalog, const model::ServiceInstance& instance) {
  return model::has_dialed_directly(instance) ||
         (!instance.ports.empty() && model::is_dialed_directly(catalog, instance.name));
}

DrainScope drain_scope(const AgentView& view, const std::string& target) {
  DrainScope scope{.target = target};
  const std::string check_id = maintenance_check_id(target);
  const model::Check* published = view.catalog.check(view.local.node().id, check_id);
  if (view.connected && published != nullptr && view.local.checks().contains(check_id))
    scope.epoch = published->create_index;
  for (const LocalService* service : drained_services(view.local, target))
    scope.instances.push_back(drained_instance(view, *service, target.empty()));
  return scope;
}

}  // namespace mesh::agent
