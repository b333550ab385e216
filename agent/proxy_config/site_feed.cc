#include "agent/proxy_config/site_feed.h"

#include <algorithm>

#include "base/ascii.h"
#include "federation/peer_trust.h"
#include "federation/tunnel_dial.h"

namespace mesh::agent {
namespace {

constexpr Duration kSiteRoundTripMax = seconds(1);  // as far as it extends timeouts

Bytes root_key_bytes(std::string_view hex) {
  Bytes bytes;
  for (std::size_t i = 0; i + 1 < hex.size(); i += 2)
    bytes.push_back(static_cast<char>(16 * hex_value(hex[i]) + hex_value(hex[i + 1])));
  return bytes;
}

std::shared_ptr<const federation::TunnelRoute> site_route(const model::Catalog& catalog,
                                                          const model::Peering& peering,
                                                          const proxy::RemoteSite* before) {
  if (peering.settings.network == model::PeerNetwork::Direct) return nullptr;
  auto route = std::make_shared<const federation::TunnelRoute>(federation::route_to(catalog, peering));
  return before != nullptr && before->route != nullptr && *before->route == *route ? before->route : route;
}

}  // namespace

std::shared_ptr<const proxy::RemoteSites> remote_sites(
    const model::Catalog& catalog, const std::shared_ptr<const proxy::RemoteSites>& before) {
  proxy::RemoteSites sites;
  for (const model::Peering* peering : catalog.peerings()) {
    const proxy::RemoteSite* old = before->of_peering(peering->id);
    auto trust = federation::PeerTrust::of(*peering, old == nullptr ? nullptr : old->trust);
    if (!trust.ok()) continue;
    proxy::RemoteSite& site = sites.by_alias[peering->name];
    site.trust = std::move(*trust);
    site.route = site_route(catalog, *peering, old);
    for (const std::string& key : peering->expired_root_keys)
      site.expired_roots.push_back(root_key_bytes(key));
    site.reachable = catalog.peer_reachable(peering->name);
    if (peering->status.state == model::PeeringState::Failing) site.import_error = peering->status.error;
    site.round_trip = std::min<Duration>(milliseconds(peering->status.rtt_ms), kSiteRoundTripMax);
  }
  if (sites.by_alias == before->by_alias) return before;
  return std::make_shared<const proxy::RemoteSites>(std::move(sites));
}

std::set<std::string> changed_mesh_names(const model::Catalog& catalog, const model::Catalog& older) {
  std::set<std::string> keys;
  for (const model::TableId table : {model::kTableNames, model::kTableImportedNames})
    for (Bytes& key : catalog.keys_changed_since(older, table)) keys.insert(std::move(key));
  for (const Bytes& alias : catalog.keys_changed_since(older, model::kTablePeerings)) {
    if ((catalog.imported(alias) == nullptr) == (older.imported(alias) == nullptr)) continue;
    catalog.imported_name_rows().each(model::import_prefix(alias),
                                      [&keys](const Bytes& key, const model::Name&) { keys.insert(key); });
  }
  return keys;
}

}  // namespace mesh::agent
