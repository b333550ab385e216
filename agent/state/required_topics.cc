#include "agent/state/required_topics.h"

#include "model/routing/gateway.h"
#include "model/routing/terminating_gateway.h"

namespace mesh::agent {
namespace {

class RequiredServices {
 public:
  RequiredServices(const model::Catalog& catalog, ChainCache& chains) : catalog_(catalog), chains_(chains) {}

  // A service that this host calls, with all targets of its routes.
  void add_destination(std::string_view name) {
    const std::string service = model::fold_name(name);
    if (service.empty() || !destinations_.insert(service).second) return;
    services_.insert(service);
    if (const auto chain = chains_.find(service)) chain->collect_services(services_);
  }

  void add_local(const model::ServiceInstance& instance) {
    for (const model::Upstream& upstream : instance.upstreams)
      if (is_own_datacenter(upstream.datacenter)) add_destination(upstream.name);
    for (const model::Ingress& ingress : instance.ingress) {
      add_destination(ingress.service);
      for (const auto& [server_name, service] : ingress.sni) add_destination(service);
      if (!ingress.gateway.empty()) add_gateway_backends(instance.name);
    }
    // The limit in effect is the highest that any instance declares.
    if (instance.limits.max_connections != 0) services_.insert(instance.name);
    add_inbound_policy(instance.name);
  }

  // False if the gateway links every service.
  [[nodiscard]] bool add_linked_services(const std::string& gateway) {
    const model::ConfigEntry* entry = catalog_.config_entry(model::ConfigKind::TerminatingGateway, gateway);
    if (entry == nullptr) return true;
    for (const model::GatewayBackend& link : entry->services) {
      services_.insert(link.name);
      add_inbound_policy(link.name);
    }
    return model::linked_service(*entry, model::kAnyService) == nullptr;
  }

  void append_topics(model::TopicSet& topics) const {
    for (const std::string& service : services_) {
      if (!model::is_mesh_name(service)) continue;  // the proxy cannot route to it
      topics.insert(model::Topic::service(service));
      for (const std::string& gateway : model::terminating_gateway_names(catalog_, service))
        topics.insert(model::Topic::service(gateway));
    }
  }

 private:
  [[nodiscard]] bool is_own_datacenter(const std::string& name) const {
    return name.empty() || catalog_.cluster() == nullptr || name == catalog_.cluster()->datacenter;
  }

  void add_gateway_backends(const std::string& gateway) {
    for (const model::GatewayPort& port : model::gateway_ports(catalog_, model::fold_name(gateway))) {
      if (port.chain != nullptr)
        port.chain->collect_services(services_);
      else
        add_destination(port.leads_to);
    }
  }

  void add_inbound_policy(const std::string& service) {
    const model::ConfigEntry* defaults = catalog_.config_entry(model::ConfigKind::ServiceDefaults, service);
    if (defaults == nullptr) return;
    // This host's initial share of the rate depends on the number of healthy instances.
    if (defaults->rate_limits.cluster_level != model::RateLimitLevel{}) services_.insert(service);
    const model::ExtAuthz* authorizer = ext_authz_of(*defaults);
    if (authorizer != nullptr && authorizer->http_service)
      add_destination(authorizer->http_service->target.service.name);
  }

  const model::Catalog& catalog_;
  ChainCache& chains_;
  std::set<std::string> destinations_;
  std::set<std::string> services_;
};

}  // namespace

std::optional<model::TopicSet> required_topics(const model::Catalog& catalog, const LocalState& local,
                                               model::TopicSet used, ChainCache& chains) {
  if (runs_external_checks(local.node())) return std::nullopt;
  chains.update(catalog);
  RequiredServices services(catalog, chains);
  for (const model::Topic& topic : used)
    if (topic.is_service()) services.add_destination(topic.name());
  for (const auto& [id, service] : local.services()) {
    services.add_local(service.instance);
    const bool is_gateway = service.instance.kind == model::ServiceKind::TerminatingGateway;
    if (is_gateway && !services.add_linked_services(service.instance.name)) return std::nullopt;
  }
  services.append_topics(used);

  used.insert(model::Topic::node(local.node().id));
  for (const model::Server* server : catalog.servers()) used.insert(model::Topic::node(server->node_id));
  if (catalog.server_rows().size() != 0) used.insert(model::Topic::service(model::kServerService));
  for (const auto& [id, check] : local.checks()) {
    if (check.definition.alias_node.empty()) continue;
    const std::string_view node_id = catalog.node_id_of(check.definition.alias_node);
    if (!node_id.empty()) used.insert(model::Topic::node(node_id));
  }
  return used;
}

}  // namespace mesh::agent
