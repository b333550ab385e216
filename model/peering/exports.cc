#include "model/peering/exports.h"

#include <algorithm>

#include "model/catalog/catalog.h"
#include "model/peering/peering.h"
#include "model/routing/terminating_gateway.h"

namespace mesh::model {
namespace {

bool includes_peer(const Catalog& catalog, const ServiceConsumer& consumer, std::string_view peer) {
  if (!consumer.peer.empty()) return same_name(consumer.peer, peer);
  const ConfigEntry* group = catalog.config_entry(ConfigKind::SamenessGroup, consumer.sameness_group);
  return group != nullptr && std::ranges::any_of(group->members, [peer](const SamenessMember& member) {
           return same_name(member.peer, peer);
         });
}

}  // namespace

ExportPolicy ExportPolicy::of(const Catalog& catalog, const Peering& peering) {
  ExportPolicy policy;
  if (!peering.is_trusted()) return policy;
  policy.sibling_ = peering.is_sibling();
  const ConfigEntry* entry = catalog.config_entry(ConfigKind::ExportedServices, kExportedServicesName);
  if (policy.sibling_ || entry == nullptr) return policy;
  const auto matches = [&](const ServiceConsumer& one) { return includes_peer(catalog, one, peering.name); };
  for (const GatewayBackend& service : entry->services) {
    if (std::ranges::none_of(service.consumers, matches)) continue;
    if (service.name == kAnyService) {
      policy.wildcard_ = true;
    } else {
      policy.services_.insert(fold_name(service.name));
    }
  }
  return policy;
}

bool ExportPolicy::exports(std::string_view service) const {
  if (service.empty() || service.find('/') != std::string_view::npos) return false;
  return sibling_ || (wildcard_ && !same_name(service, kServerService)) || services_.contains(service);
}

// Agents evaluate a peer's filters. Counted repetition lets a short regular expression be very expensive.
bool is_exportable_filter(std::string_view filter) {
  return filter.size() <= kExportedFilterBytesMax &&
         (filter.find("matches") == std::string_view::npos || filter.find('{') == std::string_view::npos);
}

bool may_reach_node(const Catalog& catalog, const ExportPolicy& policy, std::string_view node_id) {
  const auto serves_export = [&](const ServiceInstance* instance) {
    if (is_external(*instance)) return false;
    if (policy.exports(instance->name)) return true;
    if (instance->kind != ServiceKind::TerminatingGateway) return false;
    const ConfigEntry* gateway = catalog.config_entry(ConfigKind::TerminatingGateway, instance->name);
    return gateway != nullptr && std::ranges::any_of(policy.listed_services(), [&](const std::string& name) {
             return linked_service(*gateway, name) != nullptr;
           });
  };
  return std::ranges::any_of(catalog.instances_on(node_id), serves_export);
}

std::vector<std::string> sameness_members(const Catalog& catalog, std::string_view name) {
  std::vector<std::string> sites;
  const ConfigEntry* group = catalog.config_entry(ConfigKind::SamenessGroup, name);
  if (group == nullptr) return sites;
  if (group->include_local) sites.emplace_back();
  for (const SamenessMember& member : group->members)
    if (!member.peer.empty() || !group->include_local) sites.push_back(fold_name(member.peer));
  return sites;
}

const ConfigEntry* default_failover_group(const Catalog& catalog) {
  for (const ConfigEntry* group : catalog.config_entries(ConfigKind::SamenessGroup))
    if (group->default_for_failover) return group;
  return nullptr;
}

}  // namespace mesh::model
