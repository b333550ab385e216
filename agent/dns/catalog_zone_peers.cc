// The part of CatalogZone that serves the names of peers.
#include "agent/dns/catalog_zone.h"
#include "agent/dns/dual_stack.h"
#include "model/peering/exports.h"

namespace mesh::dns {
namespace {

bool is_overlapping(const model::Site& site) {
  return site.peering != nullptr && site.peering->settings.network == model::PeerNetwork::Overlapping;
}

}  // namespace

bool CatalogZone::translate_address(const model::Site& site, const model::InstanceView& view, Instance& out) {
  if (!is_overlapping(site)) return true;
  out.other_address = out.node_other_address = {};
  out.node_address = model::wan_address(*view.node);
  if (const model::ServiceAddress* wan = model::wan_address(*view.instance)) {
    out.address = wan->address;
    if (wan->port != 0 && out.port == view.instance->port) out.port = wan->port;
    return true;
  }
  if (out.address == view.node->address) out.address = {};
  return out.address.empty() && !out.node_address.empty();
}

bool CatalogZone::has_peer(std::string_view alias) const { return catalog_.imported(alias) != nullptr; }

std::span<const std::string> CatalogZone::failover_peers() const {
  if (failover_peers_) return *failover_peers_;
  std::vector<std::string>& peers = failover_peers_.emplace();
  const model::ConfigEntry* group = has_peers() ? model::default_failover_group(catalog_) : nullptr;
  if (group == nullptr) return peers;
  for (const model::Site& site : model::group_sites(catalog_, group->name))
    if (site.peering != nullptr) peers.emplace_back(site.alias());
  return peers;
}

const model::Rights& CatalogZone::rights_at(const model::Site& site) const {
  if (site.peering == nullptr) return viewpoint_.rights;
  auto known = peer_rights_.find(site.peering);
  if (known == peer_rights_.end())
    known = peer_rights_.emplace(site.peering, site.scoped(viewpoint_.rights)).first;
  return known->second;
}

void CatalogZone::prefetch(const model::Site& site, const model::Rights& rights,
                           std::string_view service) const {
  const model::Name* name = sources_.demand != nullptr ? catalog_.mesh_name(site.key(service)) : nullptr;
  if (name == nullptr || used_.contains(name) || !site.may_read(rights, model::AclResource::Service, service))
    return;
  used_.insert(name);
  sources_.demand->use(model::Topic::service(site.key(service)));
}

std::optional<Node> CatalogZone::peer_node(std::string_view peer, std::string_view name) const {
  const auto site = model::find_site(catalog_, peer);
  if (!site || !site->may_read(rights_at(*site), model::AclResource::Node, name)) return std::nullopt;
  const model::Node* row = site->rows->node_by_name(name);
  if (row == nullptr && looked_up_ != nullptr && looked_up_peer_ == site->peering)
    row = looked_up_->node_by_name(name);
  if (row == nullptr) {
    model::LookupRequest request;
    request.node = model::fold_name(name);
    row = rows_for(*site, std::move(request)).node_by_name(name);
  }
  if (row == nullptr) return std::nullopt;
  if (is_overlapping(*site)) return Node{row->name, model::wan_address(*row), &row->meta};
  return Node{row->name, row->address, &row->meta, other_address_of(*row)};
}

std::optional<std::string_view> CatalogZone::peer_mesh_address(std::string_view peer,
                                                               std::string_view service) const {
  const auto site = model::find_site(catalog_, peer);
  const model::Name* name = site ? catalog_.mesh_name(site->key(service)) : nullptr;
  if (name == nullptr) return std::nullopt;
  prefetch(*site, rights_at(*site), service);
  return name->address;
}

}  // namespace mesh::dns
