// Which auth methods report people's groups. Pure; any thread.
#pragma once

#include <algorithm>
#include <set>
#include <string>
#include <string_view>

#include "model/acl/oidc_login.h"
#include "model/catalog/catalog.h"

namespace mesh::model {

inline constexpr std::string_view kGroupsList = "groups";  // in ListClaimMappings

[[nodiscard]] inline bool maps_groups(const JwtLogin& config) {
  return std::ranges::any_of(config.lists, [](const auto& mapping) { return mapping.second == kGroupsList; });
}

[[nodiscard]] inline std::set<std::string> issuers_with_groups(const Catalog& catalog) {
  std::set<std::string> issuers;
  for (const AclObjectPtr& method : catalog.acl_objects(AclKind::AuthMethod))
    if (is_oidc_method(*method) && maps_groups(method->method->config))
      issuers.insert(method->method->config.discovery_url);
  return issuers;
}

}  // namespace mesh::model
