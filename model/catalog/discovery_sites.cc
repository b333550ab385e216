#include "model/catalog/discovery_sites.h"

#include "model/peering/exports.h"

namespace mesh::model {
namespace {

constexpr const char* kWanAddressTags[] = {"wan", "wan_ipv4", "wan_ipv6"};

void add_failover_site(const Catalog& catalog, std::string_view name, std::vector<Site>& sites) {
  const auto site = find_site(catalog, name);
  if (!site || std::ranges::count(sites, site->peering, &Site::peering) != 0) return;
  if (site->peering == nullptr || catalog.peer_reachable(site->alias())) sites.push_back(*site);
}

}  // namespace

std::string Site::key(std::string_view service) const {
  if (peering == nullptr) return std::string(plain_service_name(service));
  return ServiceKey{peering->name, std::string(service)}.text();
}

Rights Site::scoped(const Rights& local) const {
  return peering != nullptr && peering->is_sibling() ? local.in_datacenter(peering->name) : local;
}

Need Site::read_need(const Rights& rights, AclResource resource, std::string_view name) const {
  if (peering == nullptr || peering->is_sibling()) return to_read(resource, name);
  const Need read_all{resource, AclAccess::Read, {}, Need::Of::All};
  const Need write_some{AclResource::Service, AclAccess::Write, {}, Need::Of::Some};
  return !rights.allows(read_all) && rights.allows(write_some) ? write_some : read_all;
}

std::string_view plain_service_name(std::string_view name) {
  return same_name(name.substr(0, kPeerPrefix.size()), kPeerPrefix) ? std::string_view() : name;
}

// Agents fill these tags with the node's own address, which here could belong to a local host.
std::string_view wan_address(const Node& node) {
  for (const char* tag : kWanAddressTags) {
    const auto found = node.tagged_addresses.find(tag);
    if (found != node.tagged_addresses.end() && found->second != node.address) return found->second;
  }
  return {};
}

const ServiceAddress* wan_address(const ServiceInstance& instance) {
  for (const char* tag : kWanAddressTags) {
    const auto found = instance.tagged_addresses.find(tag);
    if (found != instance.tagged_addresses.end() && !found->second.address.empty()) return &found->second;
  }
  return nullptr;
}

std::optional<Site> find_site(const Catalog& catalog, std::string_view name) {
  if (name.empty() || (catalog.cluster() != nullptr && same_name(name, catalog.cluster()->datacenter)))
    return Site{&catalog, nullptr};
  const std::string alias = fold_name(name);
  const Catalog* rows = catalog.imported(alias);
  if (rows == nullptr) return std::nullopt;
  return Site{rows, catalog.peering(alias)};
}

std::vector<const Peering*> nearest_siblings(const Catalog& catalog) {
  std::vector<const Peering*> siblings = catalog.peerings();
  std::erase_if(siblings, [](const Peering* each) { return !each->is_trusted() || !each->is_sibling(); });
  std::ranges::stable_sort(siblings, {}, [&catalog](const Peering* each) {
    return std::pair(!catalog.peer_reachable(each->name), each->status.rtt_ms);
  });
  return siblings;
}

std::vector<Site> group_sites(const Catalog& catalog, std::string_view sameness_group) {
  std::vector<Site> sites;
  for (const std::string& member : sameness_members(catalog, sameness_group))
    add_failover_site(catalog, member, sites);
  return sites;
}

std::vector<Site> query_sites(const Catalog& catalog, const ServiceQuery& query) {
  if (!query.sameness_group.empty()) return group_sites(catalog, query.sameness_group);
  const QueryFailover& failover = query.failover;
  std::vector<Site> sites;
  add_failover_site(catalog, query.peer, sites);
  if (failover.nearest != 0) {
    const std::vector<const Peering*> siblings = nearest_siblings(catalog);
    for (std::size_t i = 0; i < siblings.size() && i < failover.nearest; ++i)
      add_failover_site(catalog, siblings[i]->name, sites);
  }
  for (const std::string& name : failover.datacenters) add_failover_site(catalog, name, sites);
  for (const QueryTarget& target : failover.targets) add_failover_site(catalog, target.site(), sites);
  // With no alternative, the last known instances are more useful than none.
  if (const auto first = find_site(catalog, query.peer); first && sites.empty()) sites.push_back(*first);
  return sites;
}

}  // namespace mesh::model
