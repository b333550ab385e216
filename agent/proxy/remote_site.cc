#include "agent/proxy/remote_site.h"

#include "federation/peer_trust.h"
#include "model/peering/service_key.h"

namespace mesh::proxy {

const RemoteSite* RemoteSites::of_key(std::string_view key) const {
  if (!model::is_peer_key(key)) return nullptr;
  key.remove_prefix(model::kPeerPrefix.size());
  const auto found = by_alias.find(key.substr(0, key.find('/')));
  return found == by_alias.end() ? nullptr : &found->second;
}

const RemoteSite* RemoteSites::of_cluster(std::string_view cluster_id) const {
  for (const auto& [alias, site] : by_alias)
    if (site.trust->cluster_id() == cluster_id) return &site;
  return nullptr;
}

const RemoteSite* RemoteSites::of_peering(std::string_view peering_id) const {
  for (const auto& [alias, site] : by_alias)
    if (site.trust->peering_id() == peering_id) return &site;
  return nullptr;
}

std::shared_ptr<const federation::TunnelRoute> RemoteSites::route_of(std::string_view key) const {
  const RemoteSite* site = of_key(key);
  return site == nullptr ? nullptr : site->route;
}

}  // namespace mesh::proxy
