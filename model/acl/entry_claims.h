// What a configuration entry names that may belong to another team. model/acl/entry_permit.h checks each
// claim, and tests/unit/model/acl/entry_claims_test.cc classifies every text field. Pure; any thread.
#pragma once

#include <set>
#include <string>

#include "model/catalog/catalog.h"

namespace mesh::model {

struct EntryClaim {
  enum class Kind : std::uint8_t {
    Target,     // a service that receives another service's requests, or authorizes them
    LocalPort,  // an authorizer's URI
    Contract,   // an openapi entry
    Backend,    // a service behind an http-route
    Host,
    Provider,
    Header,  // that an http-route sets in requests
  };

  Kind kind;
  std::string name;  // folded
  Bytes use{};       // a claim has changed if this has: the subset, paths and headers
  // NOLINTNEXTLINE(modernize-use-nullptr): it mistakes the generated comparison with 0
  friend auto operator<=>(const EntryClaim&, const EntryClaim&) = default;
};

// The entry need not be valid. Kinds that always need mesh:write have no claims.
[[nodiscard]] std::set<EntryClaim> claims_of(const ConfigEntry& entry);
[[nodiscard]] std::set<std::string> claimed_names(const ConfigEntry& entry, EntryClaim::Kind kind);

// These folded names, and every service that their splitters and resolvers may lead to.
[[nodiscard]] std::set<std::string> reachable_services(const Catalog& catalog,
                                                       std::set<std::string> services);

}  // namespace mesh::model
