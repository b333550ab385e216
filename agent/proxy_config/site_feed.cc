#include "agent/proxy_config/site_feed.h"

#include <algorithm>

#include "federation/peer_trust.h"
#include "federation/tunnel_dial.h"

namespace mesh::agent {
namespace {

constexpr Duration kSiteClockSkew = minutes(10);
constexpr Duration kSiteRoundTripMax = seconds(1);  // as far as it extends timeouts
constexpr std::size_t kExpiredSiteRootsMax = 16;

// A root that disappears before its announced expiry was revoked.
std::vector<Bytes> expired_site_roots(const proxy::RemoteSite& before, const federation::PeerTrust& trust,
                                      WallTime now) {
  std::vector<Bytes> expired = before.expired_roots;
  for (const net::CertificateInfo& root : before.trust->bundle()->roots())
    if (before.trust->root_expires_by(root.key_hash, now + kSiteClockSkew)) expired.push_back(root.key_hash);
  std::erase_if(expired, [&trust](const Bytes& key_hash) { return trust.has_root(key_hash); });
  while (expired.size() > kExpiredSiteRootsMax) expired.erase(expired.begin());
  return expired;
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
    const model::Catalog& catalog, const std::shared_ptr<const proxy::RemoteSites>& before, WallTime now) {
  proxy::RemoteSites sites;
  for (const model::Peering* peering : catalog.peerings()) {
    const proxy::RemoteSite* old = before->of_peering(peering->id);
    auto trust = federation::PeerTrust::of(*peering, old == nullptr ? nullptr : old->trust);
    if (!trust.ok()) continue;
    proxy::RemoteSite& site = sites.by_alias[peering->name];
    site.trust = std::move(*trust);
    site.route = site_route(catalog, *peering, old);
    if (old != nullptr) site.expired_roots = expired_site_roots(*old, *site.trust, now);
    site.reachable = catalog.peer_reachable(peering->name);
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
