// The addresses of imported instances that transparent capture redirects. No I/O; part of RegisteredFeed.
//
// A peer chooses its instances' addresses, so they count only inside the capture networks that the local
// operator lists for that peer. The state machine keeps those of different peers disjoint. The IP address of
// a local node or instance never counts, on any port.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "agent/capture/registered.h"
#include "model/catalog/catalog.h"

namespace mesh::agent {

// The address that DNS returns for an imported instance. A port replaces the instance's main port.
[[nodiscard]] model::ServiceAddress advertised_address(const model::Node& node,
                                                       const model::ServiceInstance& instance,
                                                       bool overlapping);

class ImportedAddresses {
 public:
  // Returns whether add_to() may now give another result. A partial catalog must hold Topic::addresses() and
  // the services of the peers that have capture networks.
  bool update(const model::Catalog& catalog);
  // Keeps `local` sorted. The peers get equal shares of the room that is left below kRegisteredMax.
  void add_to(proxy::RegisteredAddresses& local) const;

 private:
  struct Scope {
    std::vector<net::IpNetwork> networks;
    bool overlapping = false;  // DNS returns the peer's WAN addresses

    [[nodiscard]] bool holds(const net::IpAddress& ip) const;
    friend bool operator==(const Scope&, const Scope&) = default;
  };
  // Ordered by address, then precedence.
  struct Claim {
    net::Address address;
    bool foreign = false;  // the address is not that of the instance's node
    std::string service;   // the text of a ServiceKey
    std::string port_name;
    std::uint16_t port = 0;  // as registered
    bool balanced = true;    // its definition does not have dialed_directly

    // NOLINTNEXTLINE(modernize-use-nullptr): it mistakes the implicit comparison with 0 for a pointer
    friend auto operator<=>(const Claim&, const Claim&) = default;
  };
  using ClaimsByNode = std::map<std::string, std::vector<Claim>>;

  [[nodiscard]] bool update_scopes(const model::Catalog& catalog);
  [[nodiscard]] bool update_local_ips(const model::Catalog& catalog);
  [[nodiscard]] bool update_claims(const model::Catalog& catalog, const std::string& peer);
  [[nodiscard]] std::vector<Claim> claims_on(const model::Catalog& site, const std::string& peer,
                                             const std::string& node_id) const;
  void settle(const model::Catalog& catalog);

  std::uint64_t peerings_hash_ = 0;
  std::map<std::string, Scope> scopes_;  // by peer; only trusted ones with capture networks
  model::Catalog previous_;              // empty while there is no scope
  std::map<std::string, std::vector<net::IpAddress>> local_ips_;  // by node ID; only those in a scope
  std::map<std::string, ClaimsByNode> claims_;                    // by peer
  std::vector<proxy::RegisteredAddresses> settled_;               // a sorted list per peer
};

}  // namespace mesh::agent
