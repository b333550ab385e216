// Retains each compiled route chain until a config entry that it can reach changes. It does no I/O.
#pragma once

#include "model/catalog/catalog.h"
#include "model/routing/route_chain.h"

namespace mesh::agent {

class ChainCache {
 public:
  // Call it for every version, so that no old catalog stays in memory.
  void update(const model::Catalog& catalog);
  // `service` is in lower case. Null if it has no valid chain.
  [[nodiscard]] std::shared_ptr<const model::RouteChain> find(const std::string& service);

 private:
  void invalidate(std::vector<std::string> services);

  model::Catalog catalog_;
  std::map<std::string, std::shared_ptr<const model::RouteChain>> chains_;
  std::set<std::pair<std::string, std::string>> references_;  // a target, and a service that names it
};

}  // namespace mesh::agent
