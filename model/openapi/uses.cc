#include "model/openapi/uses.h"

#include <algorithm>

#include "base/schema/message_access.h"
#include "model/names.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(ApiRoute, MESH_API_ROUTE_FIELDS)
MESH_MESSAGE_TABLE(ApiOperation, MESH_API_OPERATION_FIELDS)
MESH_MESSAGE_TABLE(ApiSummary, MESH_API_SUMMARY_FIELDS)

std::vector<const RouteContract*> contracts_used_by(const ConfigEntry& entry) {
  std::vector<const RouteContract*> filters;
  const auto add = [&filters](const auto& settings) {
    if (settings.openapi) filters.push_back(&*settings.openapi);
  };
  add(entry);
  for (const ServiceRoute& route : entry.routes) add(route.destination);
  for (const GatewayRule& rule : entry.rules) {
    add(rule.filters);
    for (const GatewayBackend& backend : rule.services) add(backend.filters);
  }
  return filters;
}

std::vector<ContractUse> contract_uses(const Catalog& catalog) {
  std::vector<ContractUse> uses;
  for (const ConfigKind kind :
       {ConfigKind::HttpRoute, ConfigKind::ServiceRouter, ConfigKind::ServiceDefaults})
    for (const ConfigEntry* route : catalog.config_entries(kind))
      for (const RouteContract* filter : contracts_used_by(*route)) uses.push_back({route, filter});
  return uses;
}

ApiSummary api_summary(const ConfigEntry& entry, const std::vector<ContractUse>& uses) {
  ApiSummary summary{.name = entry.name};
  if (const auto& contract = entry.contract)
    summary = {entry.name, contract->title, contract->version, contract->base_paths,
               contract->operation_count};
  for (const auto& [route, filter] : uses) {
    if (!same_name(filter->name, entry.name)) continue;
    ApiRoute row{std::string(enum_text(route->kind)), route->name, filter->mode, {}, route->hostnames};
    for (const EntryReference& parent : route->parents)
      if (std::ranges::count(row.gateways, parent.name) == 0) row.gateways.push_back(parent.name);
    if (std::ranges::count(summary.routes, row) == 0) summary.routes.push_back(std::move(row));
  }
  return summary;
}

Status check_contracts_exist(const Catalog& catalog, const ConfigEntry& entry) {
  for (const RouteContract* filter : contracts_used_by(entry))
    if (catalog.config_entry(ConfigKind::OpenApi, filter->name) == nullptr)
      return error(Code::Invalid,
                   "{} uses {}, which does not exist; import it first with 'meshctl api import'",
                   config_name(entry.kind, entry.name), config_name(ConfigKind::OpenApi, filter->name));
  return {};
}

Status check_contract_unused(const Catalog& catalog, const ConfigEntry& entry) {
  if (entry.kind != ConfigKind::OpenApi) return {};
  for (const auto& [route, filter] : contract_uses(catalog))
    if (same_name(filter->name, entry.name))
      return error(Code::Conflict, "{} is used by {}; remove its OpenAPI filter first",
                   config_name(entry.kind, entry.name), config_name(route->kind, route->name));
  return {};
}

}  // namespace mesh::model
