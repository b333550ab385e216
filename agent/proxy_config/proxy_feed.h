// ProxyFeed: makes the data plane's snapshot from what the agent knows. A core: no I/O, no clock. Belongs to the agent loop.
//
// Parts that did not change keep their pointer. Changes are found by comparing rows with the previous catalog,
// because a partial catalog changes without a new index. See docs/internals/proxy-configuration.md.
//
// Left out, because nothing could dial them: instances whose node has no mesh port or an address that is no IP address
// (local ones are kept), ports of local instances whose declared address is a host name without a known address.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/callers/accounts.h"
#include "agent/proxy_config/chain_feed.h"
#include "agent/proxy_config/endpoint_feed.h"
#include "agent/state/demand.h"
#include "agent/state/local_state.h"
#include "agent/proxy/snapshot/snapshot.h"
#include "model/catalog/catalog.h"
#include "model/routing/gateway.h"

namespace mesh::agent {

class DevListeners;
struct ListenAddresses;

// Of machines without an agent, by host name, in the order to try them.
using NamedAddresses = std::map<std::string, std::vector<net::IpAddress>, std::less<>>;

// Files of the operator for TLS with others, by their names; without a key: a list of roots.
struct TlsFileNames {
  std::string certificate;
  std::string key;

  friend auto operator<=>(const TlsFileNames&, const TlsFileNames&) = default;
};
struct TlsFileContent {
  Bytes hash;
  std::shared_ptr<const net::TlsIdentity> identity;
  std::shared_ptr<const net::TrustBundle> roots;
  std::vector<std::string> uris{};  // of the identity

  friend bool operator==(const TlsFileContent&, const TlsFileContent&) = default;
};
using OutsideTls = std::map<TlsFileNames, TlsFileContent>;
inline constexpr std::string_view kSystemRoots = "system";  // where TlsFileNames names none
// None: no TLS there.
[[nodiscard]] std::optional<TlsFileNames> files_of(const model::IngressTls& tls);
[[nodiscard]] std::optional<TlsFileNames> files_of(const model::ServiceTls& tls);

struct ProxyFeedInput {
  const model::Catalog& catalog;
  const LocalState& local;
  std::string datacenter;
  std::string trust_domain;
  std::shared_ptr<const proxy::Identities> identities = nullptr;  // null: none yet
  const proxy::SourcedParts* parts = nullptr;  // copied into the snapshot; null: unchanged
  WallTime time{};  // by the servers' clock: which grants are over
  std::shared_ptr<const NamedAddresses> names = nullptr;  // see outside_names.h; null: none
  std::shared_ptr<const OutsideTls> files = nullptr;      // see tls_files.h; null: none
  Accounts accounts{};  // see agent/callers/caller_watch.h
  const DevListeners* dev = nullptr;  // set only in `meshd dev`
  std::shared_ptr<CatalogDemand> demand{};
  bool offline = false;  // no server is connected
  std::vector<std::string> domains{};  // of mesh names; folded
  net::IpAddress mesh_ip = net::IpAddress::loopback();  // where the mesh port is bound; constant
  const ListenAddresses* listening = nullptr;           // its ports are constant
  std::optional<MonoTime> connected_until{};            // see proxy::ServiceDemand
};

// Where the programs of a service with this declared address are dialled: the address, loopback without one. Nothing for a
// host name other than localhost.
[[nodiscard]] std::optional<net::IpAddress> dial_ip(const std::string& declared);

// Where a Nomad job outside the mesh's namespaces is reached. A job in bridge mode has no access to the host's
// loopback, and its registration does not show the mode, so the node's address takes the place of loopback.
[[nodiscard]] net::IpAddress nomad_job_ip(const net::IpAddress& ip, const model::Node& node);

// Its own setting, or else that of service-defaults or proxy-defaults. Empty if none has one, which means false.
[[nodiscard]] std::optional<bool> preserves_client_ip(const LocalService& service, const model::Catalog& catalog);

class ProxyFeed {
 public:
  // The snapshot for this input; the one before if nothing changed. Never null.
  [[nodiscard]] proxy::ProxySnapshotPtr update(const ProxyFeedInput& input);

 private:
  [[nodiscard]] bool changed(const ProxyFeedInput& input, std::initializer_list<model::TableId> tables) const;
  void take_demand(const ProxyFeedInput& input, proxy::ProxySnapshot& next);
  void take_routes(const ProxyFeedInput& input, proxy::ProxySnapshot& next) const;
  void take_chains(const ProxyFeedInput& input, proxy::ProxySnapshot& next);
  void take_rules(const ProxyFeedInput& input, proxy::ProxySnapshot& next) const;
  void take_removed(const ProxyFeedInput& input, proxy::ProxySnapshot& next) const;
  void take_revoked(const ProxyFeedInput& input, proxy::ProxySnapshot& next) const;
  void take_local(const ProxyFeedInput& input, proxy::ProxySnapshot& next);
  void take_callers(const ProxyFeedInput& input, proxy::ProxySnapshot& next) const;

  // What the parts of last_ were made from.
  model::Catalog previous_;
  std::optional<std::uint64_t> local_revision_;
  std::shared_ptr<CatalogDemand> demand_;
  std::shared_ptr<const NamedAddresses> names_;  // likewise
  std::shared_ptr<const OutsideTls> files_;      // likewise
  std::vector<std::string> domains_;             // likewise
  Accounts accounts_;                            // likewise
  std::shared_ptr<const proxy::Identities> identities_;  // likewise
  std::set<std::string> gateways_;  // the local services that are, by folded name
  ChainFeed chains_;
  EndpointFeed endpoints_;
  proxy::ProxySnapshotPtr last_;
};

}  // namespace mesh::agent
