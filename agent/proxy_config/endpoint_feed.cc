#include "agent/proxy_config/endpoint_feed.h"

#include <algorithm>
#include <list>

#include "agent/capture/imported_addresses.h"
#include "agent/proxy/balancing/instance_route.h"
#include "agent/proxy_config/site_feed.h"
#include "model/catalog/address_index.h"
#include "model/peering/exports.h"
#include "model/releases.h"
#include "model/routing/subset_instances.h"
#include "model/routing/terminating_gateway.h"
#include "model/service/port_ranges.h"
#include "model/service/sidecar.h"
#include "model/service/udp_ports.h"

namespace mesh::agent {
namespace {

using model::ConfigKind;
using proxy::MeshEndpoint;
using proxy::ServiceEndpoints;

// A catalog that was saved while this agent stopped says that its host is gone.
model::CheckStatus status_without_liveness(const model::InstanceView& view) {
  std::vector<const model::Check*> checks = view.checks;
  std::erase_if(checks, [](const model::Check* check) { return check->check_id == model::kSerfHealth; });
  return model::worst_status(checks);
}

// The index at which gossip reported the host as failed. 0 if it is alive or has left gracefully.
std::uint64_t silent_since(const model::InstanceView& view) {
  for (const model::Check* check : view.checks)
    if (check->check_id == model::kSerfHealth && check->status == model::CheckStatus::Critical &&
        check->output != model::kAgentStoppedOutput)
      return std::max<std::uint64_t>(check->modify_index, 1);
  return 0;
}

std::uint32_t weight_of(const model::InstanceView& view, bool ignore_liveness) {
  const bool may_be_stale = ignore_liveness && view.status == model::CheckStatus::Critical;
  switch (may_be_stale ? status_without_liveness(view) : view.status) {
    case model::CheckStatus::Passing:
      return view.instance->weights.passing;
    case model::CheckStatus::Warning:
      return view.instance->weights.warning;
    case model::CheckStatus::Critical:
      break;
  }
  return 0;
}

// An imported node may have the ID, address or zone of a local one. A tunnel needs no address.
std::optional<MeshEndpoint> endpoint_of(const model::InstanceView& view, const model::Node& own,
                                        bool imported) {
  if (view.instance->owner != model::Owner::Agent) return std::nullopt;  // no agent takes connections for it
  const bool local = !imported && view.node->id == own.id;
  const auto ip = net::IpAddress::parse(view.node->address);
  if (!local && ((!ip.ok() && !imported) || view.node->mesh_port == 0)) return std::nullopt;
  MeshEndpoint endpoint;
  endpoint.node_id = view.node->id;
  endpoint.instance_id = view.instance->id;
  endpoint.stored_address = view.instance->mesh_address;
  if (ip.ok()) endpoint.mesh = net::Address{*ip, view.node->mesh_port};
  const std::uint64_t silent = local ? 0 : silent_since(view);
  endpoint.weight = weight_of(view, local || silent != 0);
  endpoint.healthy = endpoint.weight != 0 && silent == 0;
  if (endpoint.weight != 0) endpoint.silent_since = silent;
  for (const model::Check* check : view.checks)
    if (check->is_maintenance())
      (check->service_id.empty() ? endpoint.host_drained : endpoint.drained) = true;
  endpoint.checked = std::ranges::any_of(
      view.checks, [](const model::Check* check) { return check->check_id != model::kSerfHealth; });
  endpoint.local = local;
  endpoint.admits_people = local || (!imported && model::host_supports(*view.node, model::kPeopleLevel));
  endpoint.timeouts = view.instance->timeouts;
  endpoint.zone = model::zone_of(*view.node);
  endpoint.own_zone =
      local || imported || model::zone_of(own).empty() || model::zone_of(own) == model::zone_of(*view.node);
  if (const model::ServiceAddress* direct = imported ? nullptr : model::direct_address_of(*view.instance))
    if (const auto direct_ip = net::IpAddress::parse(direct->address); direct_ip.ok())
      endpoint.direct_address = net::Address{*direct_ip, direct->port};
  if (view.instance->connect->native && !imported) {
    const std::string& address = view.instance->address;
    const auto native_ip = address.empty() ? ip : net::IpAddress::parse(address);
    if (native_ip.ok() && (local || !native_ip->is_loopback()))
      endpoint.native_address = net::Address{*native_ip, view.instance->port};
  }
  return endpoint;
}

// Its checks may fail, but its host is alive and it has not been drained.
bool is_worth_a_try(const model::InstanceView& view) {
  return std::none_of(view.checks.begin(), view.checks.end(), [](const model::Check* check) {
    return (check->check_id == model::kSerfHealth || check->is_maintenance()) &&
           check->status == model::CheckStatus::Critical;
  });
}

bool has_failover(const model::Catalog& catalog, const model::ConfigEntry& resolver,
                  const std::string& subset) {
  if (resolver.failover.contains(subset) || resolver.failover.contains(std::string(model::kAnyService)))
    return true;
  const model::ConfigEntry* group = model::default_failover_group(catalog);
  return group != nullptr &&
         std::ranges::any_of(group->members, [](const auto& member) { return !member.peer.empty(); });
}

// So few are healthy that they could not carry the load of all, or that the checks may be what is wrong: all
// that are worth a try are used. While none is healthy a failover is better, if there is one.
bool is_panic(const model::Catalog& catalog, const std::vector<model::InstanceView>& instances,
              const model::ConfigEntry* resolver, const std::string& subset) {
  if (resolver == nullptr || resolver->panic_threshold == 0) return false;
  const auto healthy = std::count_if(instances.begin(), instances.end(), [](const model::InstanceView& view) {
    return weight_of(view, false) != 0;
  });
  if (healthy == 0 && has_failover(catalog, *resolver, subset)) return false;
  return healthy * 100 < std::count_if(instances.begin(), instances.end(), is_worth_a_try) *
                             std::int64_t{resolver->panic_threshold};
}

// Of all who declare something the last one counts.
std::shared_ptr<const model::ServiceHttp> http_of(const std::vector<model::InstanceView>& instances) {
  const model::ServiceInstance* last = nullptr;
  for (const model::InstanceView& view : instances)
    if (view.instance->http != model::ServiceHttp{} &&
        (last == nullptr || view.instance->modify_index > last->modify_index))
      last = view.instance;
  if (last == nullptr) return nullptr;
  auto http = std::make_shared<model::ServiceHttp>(*last->http);
  if ((http->retries != 0 || http->allow_overrides) && http->retry_on.empty())
    http->retry_on = model::default_retry_on();
  return http;
}

// `all`: a config entry sets DialedDirectly.
std::vector<proxy::DirectAddress> direct_addresses(const std::vector<model::InstanceView>& instances,
                                                   bool all, bool imported, const model::Node& own,
                                                   bool udp = false) {
  std::vector<const model::InstanceView*> views;
  for (const model::InstanceView& view : instances)
    if (all || !view.instance->tagged_addresses.empty()) views.push_back(&view);
  // A host that has crashed still reports its floating address, so among equals the latest report wins.
  std::ranges::stable_sort(views, std::greater(), [](const model::InstanceView* view) {
    return model::secondary_addresses(*view->instance).empty() ? 0 : view->instance->modify_index;
  });
  std::vector<proxy::DirectAddress> addresses;
  for (const model::InstanceView* view : views) {
    const auto endpoint = endpoint_of(*view, own, imported);
    if (!endpoint) continue;
    const bool pinned = all || model::has_dialed_directly(*view->instance);
    // An instance on the host that has the address precedes those that forward to it.
    const auto add = [&](const std::string& address, std::uint16_t port, const std::string& name, bool held) {
      const int preference = (held ? 4 : 0) + (endpoint->usable() ? 2 : 0) + (endpoint->local ? 1 : 0);
      if (const auto ip = net::IpAddress::parse(address); ip.ok())
        addresses.push_back({{*ip, port}, proxy::hash_of(*endpoint), name, preference, pinned || !udp});
    };
    for (const model::InstanceAddress& at : model::secondary_addresses(*view->instance))
      if (!udp) add(at.address, at.port, at.port_name, true);
    if (!pinned && !udp) continue;
    const std::string& address = model::reachable_address(*view->node, *view->instance);
    if (udp) {
      for (const model::UdpPort& port : model::udp_ports_of(*view->instance))
        add(address, port.port, model::udp_port_name(port.mesh_port), address == view->node->address);
      continue;
    }
    for (const model::ServicePort& port : view->instance->ports)
      add(address, port.port, port.name, address == view->node->address);
    if (!imported) continue;
    const model::ServiceAddress wan = advertised_address(*view->node, *view->instance, true);
    for (const model::ServicePort& port : view->instance->ports) {
      const std::uint16_t number = wan.port != 0 && port.port == view->instance->port ? wan.port : port.port;
      if (wan.address != address || number != port.port) add(wan.address, number, port.name, false);
    }
  }
  return addresses;
}

// instances: those of the service, or of a subset of it.
std::shared_ptr<ServiceEndpoints> endpoints_of(const std::string& service,
                                               const std::vector<model::InstanceView>& instances,
                                               std::shared_ptr<const model::ServiceHttp> http,
                                               model::Protocol by_default, bool in_panic,
                                               const model::Node& own) {
  auto made = std::make_shared<ServiceEndpoints>();
  made->service = service;
  made->http = std::move(http);
  made->in_panic = in_panic;
  std::map<std::string, std::set<model::Protocol>> spoken, spoken_by_others;  // by name of the port
  double usable = 0;
  double here = 0;  // of these
  for (const model::InstanceView& view : instances) {
    auto endpoint = endpoint_of(view, own, model::is_peer_key(service));
    if (endpoint && made->in_panic && !endpoint->healthy && is_worth_a_try(view)) {
      endpoint->weight = view.instance->weights.passing;
      endpoint->healthy = endpoint->by_panic = endpoint->weight != 0;
    }
    if (!endpoint) continue;
    for (const model::UdpPort& port : model::udp_ports_of(*view.instance))
      made->udp_ports[model::udp_port_name(port.mesh_port)].emplace_back(*endpoint).port = port.port;
    const bool has_ranges = !model::reported_ranges(*view.instance).empty();
    made->has_port_ranges = made->has_port_ranges || has_ranges;
    made->has_native = made->has_native || endpoint->native_address.port != 0;
    if (has_ranges || view.instance->meta.contains(std::string(model::kPodIpMeta)))
      made->any_port.push_back(*endpoint);
    if (view.instance->ports.empty()) continue;
    made->connections_max = std::max(made->connections_max, view.instance->limits.max_connections);
    // No name: each instance's main port.
    made->ports[{}].emplace_back(*endpoint).http =
        protocol_of(*view.instance, view.instance->ports.front(), by_default) != model::Protocol::Tcp;
    usable += endpoint->usable() ? 1 : 0;
    here += endpoint->local && endpoint->usable() ? 1 : 0;
    for (const model::ServicePort& port : view.instance->ports) {
      MeshEndpoint& added = made->ports[port.name].emplace_back(*endpoint);
      added.port = port.port;
      added.http = protocol_of(*view.instance, port, by_default) != model::Protocol::Tcp;
    }
    auto& by_port = endpoint->usable() ? spoken : spoken_by_others;
    by_port[{}].insert(protocol_of(*view.instance, view.instance->ports.front(), by_default));
    for (const model::ServicePort& port : view.instance->ports)
      by_port[port.name].insert(protocol_of(*view.instance, port, by_default));
  }
  spoken.merge(
      spoken_by_others);  // an instance that gets no requests does not end the rules for those of the others
  for (const auto& [port, protocols] : spoken) {
    if (!protocols.contains(model::Protocol::Tcp)) made->http_ports.insert(port);
    if (protocols == std::set{model::Protocol::Grpc}) made->grpc_ports.insert(port);
  }
  made->here = std::max(here, 1.0) / std::max(usable, 1.0);
  return made;
}

// Replaces each external instance with one instance per gateway. The results point into `storage`.
std::vector<model::InstanceView> through_gateways(const std::vector<model::InstanceView>& instances,
                                                  const std::vector<model::InstanceView>& gateways,
                                                  std::list<model::ServiceInstance>& storage) {
  std::vector<model::InstanceView> out;
  for (const model::InstanceView& view : instances) {
    if (!is_external(*view.instance)) {
      out.push_back(view);
      continue;
    }
    storage.push_back(model::instance_at_gateway(view));
    for (const model::InstanceView& gateway : gateways)
      out.push_back({gateway.node, &storage.back(), gateway.checks, std::min(view.status, gateway.status)});
  }
  return out;
}

// The folded names of the entries of one kind that were written or deleted.
std::set<std::string> changed_entries(const model::Catalog& catalog, const model::Catalog& older,
                                      ConfigKind kind) {
  std::set<std::string> names;
  const std::string prefix = model::config_key(kind, {});
  for (const Bytes& key : catalog.keys_changed_since(older, model::config_table(kind)))
    if (key.starts_with(prefix)) names.insert(key.substr(prefix.size()));
  return names;
}

void add_changed_imported_entries(const model::Catalog& catalog, const model::Catalog& older,
                                  std::set<std::string>& services) {
  if (catalog.table_hash(model::kTableImportedConfig) == older.table_hash(model::kTableImportedConfig))
    return;
  for (const model::Peering* peering : catalog.peerings()) {
    const std::string& alias = peering->name;
    for (const ConfigKind kind : {ConfigKind::ServiceResolver, ConfigKind::ServiceDefaults})
      for (const auto& name : changed_entries(catalog.stored_import(alias), older.stored_import(alias), kind))
        services.insert(model::ServiceKey{alias, name}.text());
  }
}

// A peer defines the subsets of its own services.
const model::ConfigEntry* resolver_for(const model::Catalog& catalog, const model::ServiceKey& key) {
  const model::Catalog* site = key.is_local() ? &catalog : catalog.imported(key.peer);
  return site == nullptr ? nullptr : site->config_entry(ConfigKind::ServiceResolver, key.name);
}

bool holds_gateways_of(const model::Catalog& catalog, const std::string& service) {
  return std::ranges::all_of(
      model::terminating_gateway_names(catalog, service),
      [&](const std::string& name) { return catalog.holds(model::Topic::service(name)); });
}

// A subset with no known instance would appear to be down, and its requests would fail over.
bool can_serve_locally(model::SubsetInstances& instances, const model::ConfigEntry* resolver,
                       const model::Node& own) {
  const auto is_usable = [&own](const model::InstanceView& view) {
    const auto endpoint = endpoint_of(view, own, false);
    return endpoint && endpoint->local && endpoint->usable();
  };
  if (std::ranges::none_of(instances.all(), is_usable)) return false;
  return resolver == nullptr || std::ranges::all_of(resolver->subsets, [&](const auto& subset) {
           return std::ranges::any_of(instances.in(subset.second), is_usable);
         });
}

// The default protocol applies to the main port, which a mesh name identifies only if it has no other.
std::shared_ptr<const model::Name> name_with_protocol(const model::Catalog& catalog,
                                                      const std::string& service) {
  auto name =
      (model::is_peer_key(service) ? catalog.imported_name_rows() : catalog.name_rows()).share(service);
  const model::Protocol protocol = model::default_protocol(catalog, service);
  const auto is_main = [&name](const model::NamePort& port) { return port.name == name->ports.front().name; };
  if (protocol == model::Protocol::Tcp || !std::ranges::all_of(name->ports, is_main)) return name;
  auto copy = std::make_shared<model::Name>(*name);
  for (model::NamePort& port : copy->ports) port.protocol = protocol;
  return copy;
}

}  // namespace

void EndpointFeed::update(const model::Catalog& catalog, const model::Node& own, bool offline,
                          proxy::ProxySnapshot& next) {
  std::set<std::string> services = affected_services(catalog, own);
  if (offline != offline_ && catalog.is_partial())
    for (const model::ServiceInstance* instance : catalog.instances_on(own.id.text()))
      services.insert(model::fold_name(instance->name));
  for (const std::string& service : compiling_)
    if (are_compiled(filters_.at(service))) services.insert(service);
  offline_ = offline;
  own_ = own;
  for (const std::string& service : services) {
    const auto previous_filters = filters_.extract(service);  // alive until the new ones share them
    remove(service);
    rebuild(catalog, service);
  }
  previous_ = catalog;
  if (!endpoints_.same_version(*next.endpoints))
    next.endpoints = std::make_shared<const proxy::EndpointTable>(endpoints_);
  if (!unloaded_.same_version(*next.unloaded))
    next.unloaded = std::make_shared<const proxy::UnloadedServices>(unloaded_);
  if (!catalog.chunk_owners().same_version(*next.chunk_owners))
    next.chunk_owners = std::make_shared<const model::ChunkOwners>(catalog.chunk_owners());
}

std::set<std::string> EndpointFeed::affected_services(const model::Catalog& catalog,
                                                      const model::Node& own) const {
  std::set<std::string> services = catalog.services_changed_since(previous_);
  // Catalogs that share no structure report every service.
  std::erase_if(services, [&](const std::string& service) {
    const model::Topic topic = model::Topic::service(service);
    const bool held = catalog.holds(topic);
    return held == previous_.holds(topic) &&
           ((!held && !offline_) || catalog.topic_hash(topic) == previous_.topic_hash(topic));
  });

  std::set<std::string> gateways = changed_entries(catalog, previous_, ConfigKind::TerminatingGateway);
  for (const std::string& service : services)
    if (catalog.config_entry(ConfigKind::TerminatingGateway, service) != nullptr) gateways.insert(service);
  if (!gateways.empty()) services.insert(external_.begin(), external_.end());

  services.merge(changed_mesh_names(catalog, previous_));
  add_changed_imported_entries(catalog, previous_, services);
  services.merge(changed_entries(catalog, previous_, ConfigKind::ServiceResolver));
  services.merge(changed_entries(catalog, previous_, ConfigKind::ServiceDefaults));

  const bool affects_all = catalog.is_partial() != previous_.is_partial() || own.id != own_.id ||
                           model::zone_of(own) != model::zone_of(own_) ||
                           !changed_entries(catalog, previous_, ConfigKind::ProxyDefaults).empty() ||
                           model::default_failover_differs(catalog, previous_);
  if (!affects_all) return services;
  for (const auto& names : {catalog.mesh_names(), catalog.imported_names()})
    for (const model::Name* name : names) services.insert(model::fold_name(name->service));
  return services;
}

void EndpointFeed::remove(const std::string& service) {
  external_.erase(service);
  unloaded_.erase(service);
  compiling_.erase(service);
  if (!endpoints_.erase(service)) return;
  const model::ServiceKey key = model::ServiceKey::parse(service);
  if (const model::ConfigEntry* resolver = resolver_for(previous_, key))
    for (const auto& [subset, filter] : resolver->subsets)
      endpoints_.erase(model::RouteTarget{key.name, subset, key.peer}.text());
}

// Returns whether the filters can run without compiling anything.
bool EndpointFeed::prepare_filters(const std::string& service, const model::ConfigEntry* resolver) {
  if (resolver == nullptr) return true;
  RegexScope scope(service);
  for (const auto& [name, subset] : resolver->subsets) (void)Filter::compile(subset.filter);
  if (!scope.programs().empty()) filters_[service] = scope.programs();
  if (!scope.deferred().empty()) compiling_.insert(service);
  return scope.deferred().empty();
}

void EndpointFeed::rebuild(const model::Catalog& catalog, const std::string& service) {
  if (catalog.mesh_name(service) == nullptr) return;
  model::SubsetInstances instances(catalog, service);
  const bool held = catalog.holds(model::Topic::service(service));
  const model::ServiceKey key = model::ServiceKey::parse(service);
  const bool external =
      held && key.is_local() && std::ranges::any_of(instances.all(), [](const model::InstanceView& view) {
        return is_external(*view.instance);
      });
  if (external) external_.insert(service);
  const model::ConfigEntry* resolver = resolver_for(catalog, key);
  const bool routable =
      prepare_filters(service, resolver) &&
      (held || (offline_ && key.is_local() && can_serve_locally(instances, resolver, own_)));
  if (!routable || (external && !holds_gateways_of(catalog, service))) {
    unloaded_.set(service, name_with_protocol(catalog, service));
    return;
  }

  const model::Protocol protocol = model::default_protocol(catalog, service);
  const auto http = http_of(instances.all());
  const auto gateways =
      external ? model::terminating_gateways_of(catalog, service) : std::vector<model::InstanceView>();
  const auto add = [&](const std::vector<model::InstanceView>& selected, const std::string& subset) {
    std::list<model::ServiceInstance> storage;
    const auto routed =
        gateways.empty() ? std::vector<model::InstanceView>() : through_gateways(selected, gateways, storage);
    const auto& targets = gateways.empty() ? selected : routed;
    const bool in_panic = held && is_panic(catalog, targets, resolver, subset);
    auto made = endpoints_of(service, targets, http, protocol, in_panic, own_);
    if (resolver != nullptr) made->balancer = resolver->load_balancer.policy;
    if (key.is_local()) made->inbound_limits = model::inbound_limits(catalog, service, {});
    if (subset.empty())
      made->direct =
          direct_addresses(targets, model::is_dialed_directly(catalog, service), !key.is_local(), own_);
    if (subset.empty() && !made->udp_ports.empty())
      made->udp_direct = direct_addresses(targets, model::is_dialed_directly(catalog, service),
                                          !key.is_local(), own_, /*udp=*/true);
    if (subset.empty() && !key.is_local() && resolver != nullptr && !resolver->default_subset.empty())
      made->default_target = std::make_shared<const model::RouteTarget>(
          model::RouteTarget{key.name, resolver->default_subset, key.peer});
    endpoints_.set(model::RouteTarget{key.name, subset, key.peer}.text(), std::move(made));
  };
  add(instances.all(), {});
  if (resolver == nullptr) return;
  for (const auto& [subset, filter] : resolver->subsets) add(instances.in(filter), subset);
}

}  // namespace mesh::agent
