// Handlers that list peerings, datacenters, and exported and imported services.
#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/shapes.h"
#include "base/schema/message_json.h"
#include "model/peering/api.h"
#include "model/peering/exports.h"

namespace mesh::agent {
namespace {

model::PeeringInfo peering_info(const model::Catalog& catalog, const model::Peering& peering) {
  model::PeeringInfo info;
  info.id = peering.id;
  info.name = peering.name;
  info.create_index = peering.create_index;
  info.modify_index = peering.modify_index;
  if (peering.used_token_hash.empty()) info.token_expires_at = peering.token_expires_at;
  info.reachable = catalog.peer_reachable(peering.name);

  info.meta = peering.settings.meta;
  info.mode = peering.settings.mode;
  info.network = peering.settings.network;
  info.role = peering.settings.role;
  info.rows_max = peering.settings.rows_max;
  info.external_addresses = peering.settings.external_addresses;
  info.remote_addresses = peering.settings.remote_addresses;
  info.capture_networks = peering.settings.capture_networks;

  info.state = peering.status.state;
  info.rtt_ms = peering.status.rtt_ms;
  info.error = peering.status.error;
  info.over_quota = peering.status.over_quota;
  info.stale_since = peering.status.stale_since;
  if (info.state == model::PeeringState::Deleting) info.deleted_at = info.stale_since;

  if (!peering.remote) return info;
  info.cluster_id = peering.remote->cluster_id;
  info.roots = peering.remote->roots;
  info.trust_domain = peering.remote->trust_domain;
  info.gateways = peering.remote->gateways;
  info.remote = {"default", peering.remote->datacenter};
  return info;
}

using ConsumersByService = std::map<std::string, std::set<std::string_view>, model::NameLess>;

ConsumersByService export_consumers(const model::Catalog& catalog) {
  ConsumersByService consumers;
  const std::vector<model::ServiceSummary> services = catalog.services();
  for (const model::Peering* peering : catalog.peerings()) {
    const auto policy = model::ExportPolicy::of(catalog, *peering);
    for (const model::ServiceSummary& service : services)
      if (policy.exports(service.name)) consumers[service.name].insert(peering->name);
    for (const std::string& name : policy.listed_services()) consumers[name].insert(peering->name);
  }
  return consumers;
}

}  // namespace

Status handlers::peering_list(Reading& reading) {
  const model::Catalog& catalog = reading.catalog();
  if (!reading.newer(catalog.peerings_index())) return {};
  reading.json().begin_list();
  for (const model::Peering* peering : catalog.peerings())
    write_json(reading.json(), peering_info(catalog, *peering));
  reading.json().end_list();
  return {};
}

Status handlers::peering_show(Reading& reading) {
  const model::Catalog& catalog = reading.catalog();
  if (!reading.newer(catalog.peerings_index())) return {};
  const model::Peering* peering = catalog.peering(model::fold_name(reading.argument(0)));
  if (peering == nullptr) return error(Code::NotFound, "Peering not found for \"{}\"", reading.argument(0));
  write_json(reading.json(), peering_info(catalog, *peering));
  return {};
}

Status handlers::catalog_datacenters(Reading& reading) {
  JsonWriter& out = reading.json();
  out.begin_list();
  out.string(reading.view().datacenter);
  for (const model::Peering* sibling : model::nearest_siblings(reading.catalog())) out.string(sibling->name);
  out.end_list();
  return {};
}

Status handlers::exported_services(Reading& reading) {
  const model::Catalog& catalog = reading.catalog();
  if (!reading.newer(std::max({catalog.peerings_index(), catalog.config_index(), catalog.services_index()})))
    return {};
  JsonWriter& out = reading.json();
  out.begin_list();
  for (const auto& [service, peers] : export_consumers(catalog)) {
    out.begin_object();
    write_text(out, "Service", service);
    out.key("Consumers");
    out.begin_object();
    out.key("Peers");
    write_texts(out, peers);
    out.end_object();
    out.end_object();
  }
  out.end_list();
  return {};
}

Status handlers::imported_services(Reading& reading) {
  const model::Catalog& catalog = reading.catalog();
  std::vector<model::Site> sites;
  std::uint64_t index = catalog.peerings_index();
  std::size_t instances = 0;
  for (const model::Peering* peering : catalog.peerings()) {
    const model::Catalog* rows = catalog.imported(peering->name);
    if (rows == nullptr) continue;
    sites.push_back({rows, peering});
    index = std::max(index, rows->services_index());
    instances += rows->instance_count();
  }
  if (!reading.newer(index) || reading.defer(instances)) return {};
  JsonWriter& out = reading.json();
  out.begin_list();
  for (const model::Site& site : sites) {
    for (const model::ServiceSummary& service : site.rows->services()) {
      out.begin_object();
      write_text(out, "Service", service.name);
      write_text(out, "SourcePeer", site.alias());
      out.end_object();
    }
  }
  out.end_list();
  return {};
}

}  // namespace mesh::agent
