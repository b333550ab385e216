// The sites that discovery reads from, and their failover order. Results point into the catalog.
#pragma once

#include "model/acl/rights.h"

namespace mesh::model {

// This cluster or a trusted peer.
struct Site {
  const Catalog* rows = nullptr;
  const Peering* peering = nullptr;  // null for this cluster

  [[nodiscard]] std::string_view alias() const {
    return peering == nullptr ? std::string_view() : peering->name;
  }
  // The text of the service's ServiceKey.
  [[nodiscard]] std::string key(std::string_view service) const;

  // A sibling shares our names, so rules apply by name if their Datacenters include it. A partner's names
  // mean nothing here: as in Consul, a reader must be able to read all names or to write some service.
  [[nodiscard]] Rights scoped(const Rights& local) const;
  // `rights` must come from scoped().
  [[nodiscard]] Need read_need(const Rights& rights, AclResource resource, std::string_view name) const;
  [[nodiscard]] bool may_read(const Rights& rights, AclResource resource, std::string_view name) const {
    return rights.allows(read_need(rights, resource, name));
  }
};

// Returns an empty name for text that the catalog would take for the key of an imported service. Names from
// clients pass through this, so that they cannot reach an import under the ACL rules for local services.
[[nodiscard]] std::string_view plain_service_name(std::string_view name);

// An empty name and the local datacenter's name mean this cluster.
[[nodiscard]] std::optional<Site> find_site(const Catalog& catalog, std::string_view name);

// How a peer with overlapping address ranges is reached from outside. Empty or null if there is no such
// address.
[[nodiscard]] std::string_view wan_address(const Node& node);
[[nodiscard]] const ServiceAddress* wan_address(const ServiceInstance& instance);

// Trusted siblings by round-trip time, with unreachable ones last.
[[nodiscard]] std::vector<const Peering*> nearest_siblings(const Catalog& catalog);

// The sites to try, in order. Unknown and unreachable peers are not failover targets.
[[nodiscard]] std::vector<Site> group_sites(const Catalog& catalog, std::string_view sameness_group);
[[nodiscard]] std::vector<Site> query_sites(const Catalog& catalog, const ServiceQuery& query);

}  // namespace mesh::model
