#include "agent/capture/imported_addresses.h"

#include <algorithm>
#include <set>
#include <utility>

#include "agent/capture/address_claims.h"
#include "agent/proxy/balancing/instance_route.h"
#include "model/catalog/address_index.h"
#include "model/catalog/discovery_sites.h"
#include "model/names.h"

namespace mesh::agent {
namespace {

// Stores the list, or removes the key if the list is empty. Returns whether the map changed.
template <class T>
bool replace_list(std::map<std::string, std::vector<T>>& lists, const std::string& key, std::vector<T> list) {
  if (list.empty()) return lists.erase(key) != 0;
  std::vector<T>& stored = lists[key];
  if (stored == list) return false;
  stored = std::move(list);
  return true;
}

}  // namespace

model::ServiceAddress advertised_address(const model::Node& node, const model::ServiceInstance& instance,
                                         bool overlapping) {
  const std::string& address = model::reachable_address(node, instance);
  const bool on_node = address == node.address;
  if (!overlapping) return {address, 0};
  if (const model::ServiceAddress* wan = model::wan_address(instance)) return *wan;
  return {std::string(on_node ? model::wan_address(node) : std::string_view()), 0};
}

bool ImportedAddresses::update(const model::Catalog& catalog) {
  const bool rebuild =
      update_scopes(catalog) || (!scopes_.empty() && catalog.is_partial() != previous_.is_partial());
  if (rebuild) {
    previous_ = {};
    local_ips_.clear();
    claims_.clear();
    settled_.clear();
  }
  if (scopes_.empty()) return rebuild;
  bool changed =
      update_local_ips(catalog) || rebuild ||
      catalog.table_hash(model::kTableImportedNames) != previous_.table_hash(model::kTableImportedNames);
  for (const auto& [peer, scope] : scopes_) changed = update_claims(catalog, peer) || changed;
  previous_ = catalog;
  if (changed) settle(catalog);
  return changed;
}

void ImportedAddresses::add_to(proxy::RegisteredAddresses& local) const {
  if (settled_.empty()) return;
  const std::size_t share = (kRegisteredMax - local.size()) / settled_.size();
  for (const proxy::RegisteredAddresses& addresses : settled_) {
    const auto count = static_cast<std::ptrdiff_t>(std::min(share, addresses.size()));
    const auto added = local.insert(local.end(), addresses.begin(), addresses.begin() + count);
    std::inplace_merge(local.begin(), added, local.end());
  }
}

bool ImportedAddresses::Scope::holds(const net::IpAddress& ip) const {
  return std::ranges::any_of(networks, [&ip](const net::IpNetwork& network) { return network.holds(ip); });
}

bool ImportedAddresses::update_scopes(const model::Catalog& catalog) {
  const std::uint64_t hash = catalog.table_hash(model::kTablePeerings);
  if (std::exchange(peerings_hash_, hash) == hash) return false;
  std::map<std::string, Scope> scopes;
  for (const model::Peering* peering : catalog.peerings())
    if (peering->is_trusted() && !peering->settings.capture_networks.empty())
      scopes[peering->name] = {net::parse_networks(peering->settings.capture_networks),
                               peering->settings.network == model::PeerNetwork::Overlapping};
  return std::exchange(scopes_, scopes) != scopes;
}

bool ImportedAddresses::update_local_ips(const model::Catalog& catalog) {
  bool changed = false;
  for (const std::string& node_id : nodes_with_changed_rows(catalog, previous_)) {
    std::set<net::IpAddress> ips;
    const auto add = [&](const std::string& text) {
      const auto ip = net::IpAddress::parse(text);
      if (ip.ok() && std::ranges::any_of(scopes_, [&ip](const auto& peer) { return peer.second.holds(*ip); }))
        ips.insert(*ip);
    };
    const model::NodeAddresses node = model::addresses_on(catalog, node_id);
    add(node.address);
    for (const model::InstanceAddress& port : node.ports)
      if (!port.address.empty()) add(port.address);
    for (const model::InstanceAddress& port : node.secondary) add(port.address);
    changed = replace_list(local_ips_, node_id, {ips.begin(), ips.end()}) || changed;
  }
  return changed;
}

bool ImportedAddresses::update_claims(const model::Catalog& catalog, const std::string& peer) {
  const model::Catalog& site = catalog.stored_import(peer);
  ClaimsByNode& claims = claims_[peer];
  bool changed = false;
  for (const std::string& node_id : nodes_with_changed_rows(site, previous_.stored_import(peer)))
    changed = replace_list(claims, node_id, claims_on(site, peer, node_id)) || changed;
  return changed;
}

std::vector<ImportedAddresses::Claim> ImportedAddresses::claims_on(const model::Catalog& site,
                                                                   const std::string& peer,
                                                                   const std::string& node_id) const {
  std::vector<Claim> claims;
  const model::Node* node = site.node(node_id);
  if (node == nullptr) return claims;
  const Scope& scope = scopes_.at(peer);
  for (const model::ServiceInstance* instance : site.instances_on(node_id)) {
    const model::ServiceAddress advertised = advertised_address(*node, *instance, scope.overlapping);
    const auto ip = net::IpAddress::parse(advertised.address);
    if (!ip.ok() || !is_capturable(*ip) || !scope.holds(*ip)) continue;
    const std::string service = model::ServiceKey{peer, model::fold_name(instance->name)}.text();
    for (const model::ServicePort& port : instance->ports) {
      const bool translated = advertised.port != 0 && port.port == instance->port;
      const net::Address address{*ip, translated ? advertised.port : port.port};
      if (address.port != 0)
        claims.push_back({address, advertised.address != node->address, service, port.name, port.port,
                          !model::has_dialed_directly(*instance)});
    }
  }
  return claims;
}

void ImportedAddresses::settle(const model::Catalog& catalog) {
  std::set<net::IpAddress> local;
  for (const auto& [node_id, ips] : local_ips_) local.insert(ips.begin(), ips.end());
  settled_.clear();
  for (const auto& [peer, by_node] : claims_) {
    std::vector<const Claim*> sorted;
    for (const auto& [node_id, claims] : by_node)
      for (const Claim& claim : claims)
        if (!local.contains(claim.address.ip)) sorted.push_back(&claim);
    std::ranges::sort(sorted, [](const Claim* a, const Claim* b) { return *a < *b; });
    proxy::RegisteredAddresses& addresses = settled_.emplace_back();
    for (const Claim* claim : sorted) {
      if (addresses.size() == kRegisteredMax) break;
      const model::Name* name = catalog.mesh_name(claim->service);
      if (name == nullptr || (!addresses.empty() && addresses.back().address == claim->address)) continue;
      const auto mesh = net::IpAddress::parse(name->address);
      const std::uint16_t port = mesh_port_of(*name, claim->port_name, claim->port);
      if (mesh.ok() && !claim->balanced)
        addresses.push_back({claim->address, proxy::direct_capture_address(*mesh, claim->address)});
      else if (mesh.ok() && port != 0)
        addresses.push_back({claim->address, {*mesh, port}});
    }
  }
}

}  // namespace mesh::agent
