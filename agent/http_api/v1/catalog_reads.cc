// Handlers that read nodes and services of the catalog, /v1/health/service among them. Each says its index first (Reading::newer).
#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/shapes.h"
#include "base/schema/message_json.h"
#include "model/catalog/discovery.h"
#include "model/catalog/health_summary.h"
#include "model/names.h"
#include "model/routing/gateway.h"
#include "model/routing/terminating_gateway.h"
#include "model/service/sidecar.h"

namespace mesh::agent {
namespace {

void write_tags(JsonWriter& out, const std::string& service, const auto& tags) {
  out.key(service);
  write_texts(out, tags);
}

// Names and tags of the instances that are selected by what the catalog's own list does not know.
void write_services_of(Reading& reading, const Selection& selection) {
  const model::Catalog& catalog = reading.catalog();
  std::map<std::string, std::set<std::string>, model::NameLess> services;
  const bool registered = reading.target().flag("registered");
  for (const model::Node* node : catalog.nodes()) {
    if (!selection.has(*node)) continue;
    for (const model::ServiceInstance* instance : registered ? catalog.instances_on(node->id) : listed_instances_on(catalog, node->id)) {
      if (registered && model::is_sidecar_row(*instance)) continue;
      const model::InstanceView view{.node = node, .instance = instance, .checks = {}};
      if (!reading.shows(*node) || !reading.shows(*instance) || !selection.has_written([&](JsonWriter& json) { write_catalog_service(json, view, reading); })) continue;
      services[instance->name].insert(instance->tags.begin(), instance->tags.end());
    }
  }
  for (const auto& [name, tags] : services) write_tags(reading.json(), name, tags);
}

void write_gateway_pair(JsonWriter& out, const model::ConfigEntry& gateway, const std::string& service) {
  for (const auto& [key, name] : {std::pair("Gateway", &gateway.name), std::pair("Service", &service)}) {
    out.key(key);
    out.begin_object();
    write_text(out, "Name", *name);
    out.end_object();
  }
  write_text(out, "GatewayKind", enum_text(gateway.kind));
}

void write_linked_services(Reading& reading, const model::ConfigEntry& gateway) {
  std::set<std::string, model::NameLess> names;
  for (const model::GatewayBackend& link : gateway.services) names.insert(link.name);
  if (names.erase(std::string(model::kAnyService)) != 0)
    for (const model::Node* node : reading.catalog().nodes())
      for (const model::ServiceInstance* instance : reading.catalog().instances_on(node->id))
        if (is_external(*instance)) names.insert(instance->name);
  JsonWriter& out = reading.json();
  for (const std::string& name : names) {
    if (!reading.shows(model::AclResource::Service, name)) continue;
    const model::GatewayBackend& link = *linked_service(gateway, name);
    out.begin_object();
    write_gateway_pair(out, gateway, name);
    write_text(out, "CAFile", link.ca_file);
    write_text(out, "CertFile", link.cert_file);
    write_text(out, "KeyFile", link.key_file);
    write_text(out, "SNI", link.sni);
    write_bool(out, "FromWildcard", link.name == model::kAnyService);
    out.end_object();
  }
}

std::uint64_t listed_node_index(const model::Catalog& catalog, std::string_view name) {
  const model::Node* node = catalog.find_node(name);
  const model::Server* server = node == nullptr ? nullptr : catalog.server_on(node->id);
  return std::max(catalog.node_index(name), server == nullptr ? 0 : catalog.servers_index());
}

bool wants_node(Reading& reading) {
  const model::Catalog& catalog = reading.catalog();
  reading.use_node(reading.argument(0));
  return reading.newer(listed_node_index(catalog, reading.argument(0))) &&
         !reading.defer(catalog.instances_on(catalog.node_id_of(reading.argument(0))).size());
}

void write_ingress_services(Reading& reading, const model::ConfigEntry& gateway, const model::GatewayListener& listener) {
  JsonWriter& out = reading.json();
  for (const model::IngressService& service : listener.services) {
    const bool wildcard = service.name == model::kAnyService;
    for (const std::string& name : wildcard ? wildcard_services(reading.catalog(), listener) : std::set{service.name}) {
      if ((wildcard && !reading.catalog().has_service(name)) || !reading.shows(model::AclResource::Service, name)) continue;
      out.begin_object();
      write_gateway_pair(out, gateway, name);
      write_text(out, "Protocol", enum_text(listener.protocol));
      write_unsigned(out, "Port", listener.port);
      if (!service.hosts.empty()) write_tags(out, "Hosts", service.hosts);
      if (wildcard) write_bool(out, "FromWildcard", true);
      out.end_object();
    }
  }
}

using InstancesOf = std::vector<model::InstanceView> (*)(const model::Catalog&, std::string_view service);
std::vector<model::InstanceView> connect_instances(const model::Catalog& catalog, std::string_view service) { return catalog.connect_instances_of(service); }

// Of instances of other services than the one that is asked for.
std::uint64_t any_instance_index(const model::Catalog& catalog) { return std::max({catalog.instances_index(), catalog.checks_index(), catalog.config_index()}); }

// Those of the service that is asked for. index: of what `write` shows of them.
Status list_instances(Reading& reading, std::uint64_t index, void (*write)(JsonWriter&, const model::InstanceView&, Reading&), InstancesOf find = model::listed_instances_of) {
  if (!reading.newer(std::max(index, builtin_service_index(reading.catalog(), reading.argument(0))))) return {};
  if (reading.defer_instances(reading.service())) return {};
  MESH_TRY(selection, Selection::of(reading));
  JsonWriter& out = reading.json();
  out.begin_list();
  std::vector<model::InstanceView> instances = find(reading.catalog(), reading.argument(0));
  // The catalog orders instances by node ID, and Consul by node name.
  std::stable_sort(instances.begin(), instances.end(), [](const model::InstanceView& a, const model::InstanceView& b) {
    return model::NameLess()(a.node->name, b.node->name);
  });
  reading.nearness().sort(instances, [](const model::InstanceView& view) { return std::string_view(view.node->id); });
  if (reading.view().members == nullptr && reading.site().peering == nullptr && reading.target().query.get("near") == "_agent")  // without gossip nobody has a coordinate
    std::stable_partition(instances.begin(), instances.end(), [&reading](const model::InstanceView& view) { return view.node->id == reading.view().local.node().id; });
  bool any = false;
  const auto write_if_selected = [&](const model::InstanceView& view) {
    const auto element = [&](JsonWriter& json) { write(json, view, reading); };
    if (!selection.has(view) || !shows(reading.site(), reading.rights(), view) || !selection.has_written(element)) return;
    element(out);
    any = true;
  };
  std::ranges::for_each(instances, write_if_selected);
  if (!any && selection.wants_passing() && reading.grace() == model::Grace::Granted) {
    for (model::InstanceView& view : instances)
      if (std::exchange(view.status, model::status_with_grace(view)) != model::CheckStatus::Passing) write_if_selected(view);
  }
  out.end_list();
  return {};
}

// Lists the instances of the first member of the sameness group that has a healthy one.
Status list_group_instances(Reading& reading, std::string_view group) {
  const model::Catalog& catalog = reading.view().catalog;
  reading.set_catalog_wide(false);
  if (catalog.config_entry(model::ConfigKind::SamenessGroup, group) == nullptr)
    return error(Code::Invalid, "sameness-group: there is no group \"{}\"", group);
  const std::vector<model::Site> sites = model::group_sites(catalog, group);
  if (sites.empty()) return error(Code::Unavailable, "no member of sameness group \"{}\" is reachable", group);
  MESH_TRY(selection, Selection::of(reading));
  bool with_grace = false;
  const auto is_usable = [&](model::InstanceView& view) {
    if (with_grace && reading.grace() == model::Grace::Granted) view.status = model::status_with_grace(view);
    return view.status != model::CheckStatus::Critical && selection.has(view) &&
           shows(reading.site(), reading.rights(), view) &&
           selection.has_written([&](JsonWriter& json) { write_health_entry(json, view, reading); });
  };
  const model::Rights local = reading.rights();
  const auto suffices = [&] { return std::ranges::any_of(model::listed_instances_of(reading.catalog(), reading.service()), is_usable); };
  const bool is_last = reading.fail_over(sites, reading.service(), local, suffices) + 1 == sites.size();
  with_grace = is_last && selection.wants_passing() && reading.need() == ReadNeed::None && !suffices();
  if (with_grace) reading.fail_over(sites, reading.service(), local, suffices);
  if (reading.filter_is_spent()) return {};  // the dispatcher reports it
  reading.use_near();
  return list_instances(reading, std::max(catalog.config_index(), catalog.peerings_index()), write_health_entry);
}

}  // namespace

Status handlers::catalog_nodes(Reading& reading) {
  if (!reading.newer(reading.catalog().nodes_index())) return {};
  MESH_TRY(selection, Selection::of(reading));
  JsonWriter& out = reading.json();
  out.begin_list();
  std::vector<const model::Node*> nodes = reading.catalog().nodes();
  reading.nearness().sort(nodes, [](const model::Node* node) { return std::string_view(node->id); });
  for (const model::Node* node : nodes) {
    if (reading.shows(*node) && selection.has(*node)) selection.write(out, [&](JsonWriter& json) { write_node(json, *node, import_label(reading)); });
  }
  out.end_list();
  return {};
}

Status handlers::catalog_services(Reading& reading) {
  const bool by_instance = reading.target().query.has("node-meta") || reading.target().query.has("filter");
  const model::Catalog& catalog = reading.catalog();
  if (!reading.newer(std::max(by_instance ? catalog.instances_index() : catalog.services_index(), catalog.servers_index()))) return {};
  MESH_TRY(selection, Selection::of(reading));
  JsonWriter& out = reading.json();
  out.begin_object();
  if (by_instance) {
    write_services_of(reading, selection);
  } else {
    const bool registered = reading.target().flag("registered");
    for (const model::ServiceSummary& service : catalog.services()) {
      if (registered && model::is_sidecar_service(catalog, service.name)) continue;
      if (reading.shows(model::AclResource::Service, service.name)) write_tags(out, service.name, service.tags);
    }
    const bool builtin = catalog.server_rows().size() != 0 && !catalog.has_service(model::kServerService);
    if (builtin && !registered && reading.shows(model::AclResource::Service, model::kServerService))
      write_tags(out, std::string(model::kServerService), ListOf<std::string>());
  }
  out.end_object();
  return {};
}

Status handlers::catalog_service(Reading& reading) {
  reading.use_service(reading.argument(0));
  reading.use_near();
  return list_instances(reading, reading.catalog().service_index(reading.service()), write_catalog_service);
}

Status handlers::health_service(Reading& reading) {
  if (const auto group = reading.target().sameness_group(); !group.empty()) return list_group_instances(reading, group);
  reading.use_service(reading.argument(0));
  reading.use_near();
  return list_instances(reading, reading.catalog().service_health_index(reading.service()), write_health_entry);
}

Status handlers::catalog_connect(Reading& reading) { return list_instances(reading, reading.catalog().instances_index(), write_catalog_service, connect_instances); }
Status handlers::health_connect(Reading& reading) { return list_instances(reading, any_instance_index(reading.catalog()), write_health_entry, connect_instances); }
Status handlers::health_ingress(Reading& reading) { return list_instances(reading, any_instance_index(reading.catalog()), write_health_entry, model::ingress_instances_of); }

Status handlers::catalog_gateway_services(Reading& reading) {
  MESH_TRY_STATUS(reading.rights().require(to_read(model::AclResource::Service, reading.argument(0))));
  const model::ConfigEntry* terminating = reading.catalog().config_entry(model::ConfigKind::TerminatingGateway, reading.argument(0));
  const model::ConfigEntry* gateway = reading.catalog().config_entry(model::ConfigKind::IngressGateway, reading.argument(0));
  const bool any_service = gateway != nullptr && std::ranges::any_of(gateway->listeners, model::has_wildcard);
  reading.set_catalog_wide(any_service || (terminating != nullptr && std::ranges::count(terminating->services, model::kAnyService, &model::GatewayBackend::name) != 0));
  if (!reading.newer(std::max(reading.catalog().config_index(), terminating == nullptr && !any_service ? 0 : reading.catalog().instances_index()))) return {};
  JsonWriter& out = reading.json();
  out.begin_list();
  if (terminating != nullptr) write_linked_services(reading, *terminating);
  for (std::size_t i = 0; gateway != nullptr && i < gateway->listeners.size(); ++i) write_ingress_services(reading, *gateway, gateway->listeners[i]);
  out.end_list();
  return {};
}

// An unknown node is null, not an error. A filter is for the services.
Status handlers::catalog_node(Reading& reading) {
  if (!wants_node(reading)) return {};
  MESH_TRY(selection, Selection::of(reading));
  JsonWriter& out = reading.json();
  const model::Node* node = reading.catalog().find_node(reading.argument(0));
  if (node == nullptr || !reading.shows(*node)) {
    out.null();
    return {};
  }
  out.begin_object();
  out.key("Node");
  write_node(out, *node, import_label(reading));
  out.key("Services");
  out.begin_object();
  for (const model::ServiceInstance* instance : listed_instances_on(reading.catalog(), node->id)) {
    if (reading.shows(*instance)) selection.write(out, instance->id, [&](JsonWriter& json) { write_instance(json, *instance, import_label(reading)); });
  }
  out.end_object();
  out.end_object();
  return {};
}

Status handlers::catalog_node_services(Reading& reading) {
  if (!wants_node(reading)) return {};
  MESH_TRY(selection, Selection::of(reading));
  JsonWriter& out = reading.json();
  const model::Node* node = reading.catalog().find_node(reading.argument(0));
  if (node != nullptr && !reading.shows(*node)) node = nullptr;
  out.begin_object();
  out.key("Node");
  node != nullptr ? write_node(out, *node, import_label(reading)) : out.null();
  out.key("Services");
  out.begin_list();
  if (node != nullptr) {
    for (const model::ServiceInstance* instance : listed_instances_on(reading.catalog(), node->id)) {
      if (reading.shows(*instance)) selection.write(out, [&](JsonWriter& json) { write_instance(json, *instance, import_label(reading)); });
    }
  }
  out.end_list();
  out.end_object();
  return {};
}

Status handlers::operator_usage(Reading& reading) {
  const model::Catalog& catalog = reading.catalog();
  if (!reading.newer(catalog.instances_index())) return {};
  JsonWriter& out = reading.json();
  out.begin_object();
  out.key("Usage");
  out.begin_object();
  out.key(reading.view().datacenter);
  out.begin_object();
  write_unsigned(out, "Nodes", catalog.node_count());
  write_unsigned(out, "Services", catalog.services().size());
  write_unsigned(out, "ServiceInstances", catalog.instance_count());
  std::map<std::string_view, std::size_t> kinds;
  for (const model::Node* node : catalog.nodes())
    for (const model::ServiceInstance* one : catalog.instances_on(node->id)) ++kinds[enum_text(one->kind)], kinds["connect-native"] += one->connect->native;
  write_unsigned(out, "BillableServiceInstances", kinds[""]);
  out.key("ConnectServiceInstances");
  out.begin_object();
  for (const char* kind : {"api-gateway", "connect-native", "connect-proxy", "ingress-gateway", "mesh-gateway", "terminating-gateway"}) write_unsigned(out, kind, kinds[kind]);
  out.end_object();
  out.end_object();
  out.end_object();
  write_unsigned(out, "Index", reading.index());
  out.end_object();
  return {};
}

}  // namespace mesh::agent
