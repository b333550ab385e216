// Keeps a snapshot's endpoints in step with the catalog, rebuilding only the services that a change affects.
// No I/O; part of ProxyFeed.
#pragma once

#include <set>
#include <string>

#include "agent/proxy/snapshot/snapshot.h"
#include "base/text/regex_scope.h"
#include "model/catalog/catalog.h"

namespace mesh::agent {

class EndpointFeed {
 public:
  // Sets next.endpoints, next.unloaded and next.chunk_owners. The catalog need not descend from the previous
  // one. While `offline`, this host's own services use the instances that a partial catalog happens to have.
  void update(const model::Catalog& catalog, const model::Node& own, bool offline,
              proxy::ProxySnapshot& next);

 private:
  [[nodiscard]] std::set<std::string> affected_services(const model::Catalog& catalog,
                                                        const model::Node& own) const;
  void remove(const std::string& service);
  void rebuild(const model::Catalog& catalog, const std::string& service);
  [[nodiscard]] bool prepare_filters(const std::string& service, const model::ConfigEntry* resolver);

  model::Catalog previous_;
  model::Node own_;
  bool offline_ = false;
  proxy::EndpointTable endpoints_;
  proxy::UnloadedServices unloaded_;
  std::set<std::string> external_;  // services with external instances, which depend on their gateways
  std::map<std::string, RegexPrograms> filters_;  // keeps the expressions of subset filters compiled
  std::set<std::string> compiling_;               // services that count as unloaded until those are ready
};

}  // namespace mesh::agent
