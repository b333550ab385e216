// A gateway calls every backend under one identity, so intentions cannot stop one backend's splitter or
// resolver from leading into another. ChainGuard does, while the gateway's routes are compiled.
// docs/reference/ownership.md has the rules. No I/O; one thread.
#pragma once

#include <map>
#include <set>
#include <string>

#include "model/routing/gateway.h"

namespace mesh::model {

// Whether applications trust this request header to name the user or caller, in any spelling.
[[nodiscard]] bool is_identity_header(std::string_view name);
// The listener's most specific delegations that cover the host. There are several if teams share it.
[[nodiscard]] std::vector<const HostDelegation*> delegations_of(const RouteSite& site);
[[nodiscard]] bool is_delegated(const HostDelegation& delegation, std::string_view service);

class ChainGuard {
 public:
  ChainGuard(const Catalog& catalog, const ConfigEntry& gateway);

  // `way` comes from the chain of `backend`, and does not have the gateway's own header changes yet. `route`
  // is null unless it is for an http-route. Returns `way` itself if all of it is permitted.
  [[nodiscard]] std::shared_ptr<const RouteWay> restricted(std::shared_ptr<const RouteWay> way,
                                                           std::string_view backend,
                                                           const ConfigEntry* route = nullptr);
  // Why a TCP listener for this backend must stay closed. Empty if it may open.
  [[nodiscard]] std::string tcp_refusal(std::string_view backend);
  // For a listener that leads to one service, and so also follows its router. `service` is folded.
  [[nodiscard]] GuardedChain guarded(const RouteChain& chain, const std::string& service);

 private:
  using Names = std::set<std::string>;
  // By encoded match, the credentials that rules require. One of the sets suffices.
  using Requirements = std::map<Bytes, std::set<Names>>;
  struct Caller {
    std::string backend;
    const ConfigEntry* route;
    Names credentials;
    bool rewrites;
    std::string via;  // the backend, or the service that its router chose
    // NOLINTNEXTLINE(modernize-use-nullptr): it mistakes the generated comparison with 0
    friend auto operator<=>(const Caller&, const Caller&) = default;
  };

  [[nodiscard]] std::shared_ptr<const RouteWay> restricted_for(std::shared_ptr<const RouteWay> way,
                                                               const Caller& caller);
  void add_route(const ConfigEntry& route, const ConfigEntry& gateway);
  [[nodiscard]] const Names& reach(const std::string& service);
  [[nodiscard]] bool owns(const std::string& front, const std::string& other, const std::string& target);
  [[nodiscard]] std::string refusal(const Caller& caller, const std::string& target);
  [[nodiscard]] std::string missing_credentials(const Caller& caller, const std::string& backend);
  void remove_identity_headers(RouteWay& way, const std::string& backend) const;

  const Catalog& catalog_;
  std::map<std::string, Requirements> backends_;
  std::map<std::pair<const ConfigEntry*, std::string>, Requirements> by_route_;
  std::map<const ConfigEntry*, std::set<const HostDelegation*>> delegations_;
  std::map<std::string, Names> fronts_;  // the protected backends that lead to a service
  std::map<std::string, Names> reach_;
  std::map<std::pair<Caller, std::string>, std::string> refusals_;
  Names claim_headers_;
  Names prefixes_;  // of all delegations
};

// The api-gateway or ingress-gateway of this name. May be null.
[[nodiscard]] const ConfigEntry* guarding_gateway(const Catalog& catalog, std::string_view name);
// The folded names of the services that the instance's host-defined listeners lead to.
[[nodiscard]] std::set<std::string> host_ingress_services(const ServiceInstance& instance);

// What ChainGuard withholds at this gateway, one sentence each. `services`: see host_ingress_services().
[[nodiscard]] std::set<std::string> withheld_chains(const Catalog& catalog, std::string_view gateway,
                                                    std::set<std::string> services = {});
inline constexpr std::string_view kWithheldChainFix =
    "correct that service's splitter, resolver or router; if the access is intended, name the target or set "
    "the header in the gateway's route";

}  // namespace mesh::model
