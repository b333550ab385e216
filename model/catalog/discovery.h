// Instances that are asked for otherwise than by the name of their service; for the HTTP API and for DNS. Pure; any thread. What is
// returned points into the catalog.
#pragma once

#include <string_view>
#include <vector>

#include "model/catalog/catalog.h"
#include "model/catalog/discovery_sites.h"
#include "model/catalog/silence_grace.h"
#include "model/acl/rights.h"

namespace mesh::model {

// The instances of a service or a node, including those of the built-in service that lists the servers.
[[nodiscard]] std::vector<InstanceView> listed_instances_of(const Catalog& catalog, std::string_view service);
[[nodiscard]] std::vector<const ServiceInstance*> listed_instances_on(const Catalog& catalog, const NodeId& node_id);
// The index of a service's built-in instances and their checks; 0 for an ordinary service.
[[nodiscard]] std::uint64_t builtin_service_index(const Catalog& catalog, std::string_view service);

// The prepared query of this id or name, else the template with the longest name that begins it, rendered. NotFound.
[[nodiscard]] Result<PreparedQuery> find_query(const Catalog& catalog, std::string_view id_or_name);
// The permissions of the query's token, which replace the caller's. None if it has no token.
[[nodiscard]] std::optional<Rights> query_rights(const Catalog& catalog, const PreparedQuery& query, WallTime now);
// The readable instances that a query selects at one site. `rights` must come from Site::scoped().
[[nodiscard]] std::vector<InstanceView> select_instances(const Site& site, const ServiceQuery& selection, Rights& rights, Grace grace);

// Those of the ingress gateways whose entries lead to this service.
[[nodiscard]] std::vector<InstanceView> ingress_instances_of(const Catalog& catalog, std::string_view service);

// Its node and its service may be read.
[[nodiscard]] bool shows(const Site& site, Rights& rights, const InstanceView& view);

}  // namespace mesh::model
