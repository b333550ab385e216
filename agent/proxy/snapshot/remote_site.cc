#include "agent/proxy/snapshot/remote_site.h"

#include "federation/peer_trust.h"

namespace mesh::proxy {

const RemoteSite* RemoteSites::of(const model::QualifiedName& name) const {
  const auto found = name.is_remote() ? by_alias.find(name.peer()) : by_alias.end();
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

std::shared_ptr<const federation::TunnelRoute> RemoteSites::route_of(const ServiceName& service) const {
  const RemoteSite* site = of(service);
  return site == nullptr ? nullptr : site->route;
}

}  // namespace mesh::proxy
