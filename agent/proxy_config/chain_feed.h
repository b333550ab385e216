// Keeps the parts of a snapshot that come from configuration entries in step with the catalog: route chains,
// rate limits, authorizers, protocols, connect timeouts and upstream settings. It redoes only what a change
// affects. No I/O; part of ProxyFeed.
#pragma once

#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "agent/proxy/snapshot/snapshot.h"
#include "agent/state/chain_cache.h"
#include "model/catalog/config_watch.h"
#include "model/routing/gateway.h"

namespace mesh::agent {

class ChainFeed {
 public:
  // By local service, the services that its host-defined listeners lead to. All names are folded.
  using Ingresses = std::map<std::string, std::set<std::string>>;
  // Takes effect with the next update().
  void set_ingresses(Ingresses ingresses) { ingresses_ = std::move(ingresses); }

  // `gateways` are the folded names of this host's gateways. Returns whether the host's listeners or
  // instances may have to change. The catalog need not descend from the previous one.
  [[nodiscard]] bool update(const model::Catalog& catalog, const std::set<std::string>& gateways,
                            proxy::ProxySnapshot& next);
  // A default sameness group gives every local service a chain. Call this after update(), once next.binds
  // and next.containers are final, because their targets may run only in other sites.
  void update_bound(const model::Catalog& catalog, proxy::ProxySnapshot& next);

  // REQUIRES that the gateway was passed to update().
  [[nodiscard]] const std::vector<model::GatewayPort>& ports_of(const std::string& gateway) const {
    return gateways_.at(gateway).ports;
  }

 private:
  struct Gateway {
    std::vector<model::GatewayPort> ports;
    std::set<std::string> backends;
  };

  [[nodiscard]] bool update_gateways(const model::Catalog& catalog, const std::set<std::string>& names,
                                     const ChainCache::Stale& stale);
  void update_guarded(const model::Catalog& catalog, const ChainCache::Stale& stale);
  void update_chain(const model::Catalog& catalog, const std::string& service);
  void update_defaults(const model::ConfigChange& change);
  void update_connect_timeout(const model::ConfigChange& change);

  model::ConfigWatch config_;
  model::RowTable<model::Name> names_;
  ChainCache cache_;
  bool has_default_group_ = false;
  std::set<std::string> bound_;  // the targets of the two lists below; empty without a default group
  std::shared_ptr<const std::vector<proxy::ServiceBind>> binds_;
  std::shared_ptr<const std::vector<proxy::ServiceBind>> containers_;
  std::map<std::string, Gateway> gateways_;
  std::uint64_t names_hash_ = 0;  // of the mesh names, on which a gateway with the service * depends

  Ingresses ingresses_;
  proxy::ChainTable chains_;
  proxy::GuardedChains guarded_;
  proxy::RequestLimitTable request_limits_;
  proxy::RequestLimitTable cluster_limits_;
  proxy::AuthorizerTable authorizers_;
  proxy::ServiceFilterTable service_filters_;
  proxy::UpstreamTable upstreams_;
  proxy::ProtocolTable protocols_;
  proxy::ConnectTimeoutTable connect_timeouts_;
};

}  // namespace mesh::agent
