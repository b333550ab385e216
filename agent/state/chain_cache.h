// Retains each compiled route chain until a config entry that it can reach changes. It does no I/O.
#pragma once

#include <array>
#include <set>
#include <string>

#include "model/catalog/catalog.h"
#include "model/routing/route_chain.h"

namespace mesh::agent {

inline constexpr std::array kChainKinds{model::ConfigKind::ServiceRouter, model::ConfigKind::ServiceSplitter,
                                        model::ConfigKind::ServiceResolver};

class ChainCache {
 public:
  // The chains that may differ after an update, whether or not they were cached.
  struct Stale {
    bool all = false;
    bool gateways = false;  // a gateway's own entry or a route of one changed
    bool settings = false;  // an entry changed that is not one of kChainKinds
    std::set<std::string> services;

    // `backends`: see model::gateway_backends().
    [[nodiscard]] bool affects_gateway(const std::set<std::string>& backends) const;
  };

  // Call it for every version, so that no old catalog stays in memory.
  Stale update(const model::Catalog& catalog);
  // `service` is in lower case. Null if it has no valid chain.
  [[nodiscard]] std::shared_ptr<const model::RouteChain> find(const std::string& service);

 private:
  [[nodiscard]] std::set<std::string> with_dependents(std::vector<std::string> targets) const;

  model::Catalog catalog_;
  std::map<std::string, std::shared_ptr<const model::RouteChain>> chains_;
  std::set<std::pair<std::string, std::string>>
      references_;  // a service or group, and a service that names it
};

}  // namespace mesh::agent
