// A listener's Delegations let service owners manage http-routes without mesh:write
// (docs/reference/ownership.md). Pure; any thread.
#pragma once

#include "model/acl/rights.h"

namespace mesh::model {

// Whether some gateway delegates a host name to services that the token can write.
[[nodiscard]] bool is_delegate(const Rights& rights, const Catalog& catalog);
// Denied, with the reason, unless the route's hosts, backends and providers are all delegated to the token.
// The route need not be valid.
[[nodiscard]] Status check_route_owner(const Rights& rights, const Catalog& catalog,
                                       const ConfigEntry& route);
// Denied if the route could take another team's requests. REQUIRES check_route_owner().
[[nodiscard]] Status check_route_conflicts(const Rights& rights, const Catalog& catalog,
                                           const ConfigEntry& route);

// need_of() for reading, except that a delegate may read its routes and their gateways.
[[nodiscard]] Need need_to_read(const Rights& rights, const Catalog& catalog, ConfigKind kind,
                                std::string_view name);

}  // namespace mesh::model
