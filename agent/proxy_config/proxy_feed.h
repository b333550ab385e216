// ProxyFeed: makes the data plane's snapshot from what the agent knows. A core: no I/O, no clock. Belongs to the agent loop.
//
// Parts that did not change keep their pointer, so a change costs what it touches: an update without changes is one
// comparison of indexes per service of the mesh, a changed service is built anew alone, routes only when a mesh name
// changed, rules only when an intention or the default did, or a grant came or is over.
//
// Left out, because nothing could dial them: instances whose node has no mesh port or an address that is no IP address
// (local ones are kept), ports of local instances whose declared address is a host name without a known address.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "agent/callers/accounts.h"
#include "agent/state/local_state.h"
#include "agent/proxy/snapshot.h"
#include "model/catalog/catalog.h"
#include "model/routing/gateway.h"

namespace mesh::agent {

class DevListeners;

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
  std::shared_ptr<const proxy::Identities> identities;  // null: none yet
  std::shared_ptr<const proxy::ProcessRules> processes;  // see agent/callers/caller_watch.h; null: none yet
  WallTime time{};  // by the servers' clock: which grants are over
  std::shared_ptr<const NamedAddresses> names = nullptr;  // see outside_names.h; null: none
  std::shared_ptr<const OutsideTls> files = nullptr;      // see tls_files.h; null: none
  std::shared_ptr<const proxy::TokenProviders> tokens = nullptr;  // see token_keys.h; null: none
  std::shared_ptr<const proxy::Tracing> tracing = nullptr;  // see trace_exporter.h; null: none
  std::shared_ptr<const proxy::RegisteredAddresses> registered = nullptr;  // see registered_feed.h; null: none
  Accounts accounts{};  // see agent/callers/caller_watch.h
  DevListeners* dev = nullptr;  // set only in `meshd dev`
  std::shared_ptr<const std::vector<proxy::ServiceBind>> containers{};
};

// Where the programs of a service with this declared address are dialled: the address, loopback without one. Nothing for a
// host name other than localhost.
[[nodiscard]] std::optional<net::IpAddress> dial_ip(const std::string& declared);

class ProxyFeed {
 public:
  // The snapshot for this input; the one before if nothing changed. Never null.
  [[nodiscard]] proxy::ProxySnapshotPtr update(const ProxyFeedInput& input);

 private:
  void take_routes(const ProxyFeedInput& input, proxy::ProxySnapshot& next);
  [[nodiscard]] bool take_gateways(const ProxyFeedInput& input);  // whether they are others
  void take_chains(const ProxyFeedInput& input, proxy::ProxySnapshot& next);
  void take_endpoints(const ProxyFeedInput& input, proxy::ProxySnapshot& next);
  void take_rules(const ProxyFeedInput& input, proxy::ProxySnapshot& next);
  void take_node_names(const ProxyFeedInput& input, proxy::ProxySnapshot& next);
  void take_removed(const ProxyFeedInput& input, proxy::ProxySnapshot& next);
  void take_revoked(const ProxyFeedInput& input, proxy::ProxySnapshot& next);
  void take_local(const ProxyFeedInput& input, proxy::ProxySnapshot& next);

  // What the parts of last_ were made from.
  struct Marks {
    std::uint64_t names = 0;
    std::uint64_t nodes = 0;
    std::uint64_t removals = 0;
    std::uint64_t revocations = 0;
    std::uint64_t intentions = 0;
    std::uint64_t grants = 0;
    std::uint64_t cluster = 0;
    std::uint64_t config = 0;
    std::uint64_t catalog = 0;
    std::uint64_t catalog_hash = 0;
    std::uint64_t local = ~std::uint64_t{0};
  };
  Marks marks_;
  std::shared_ptr<const NamedAddresses> names_;  // likewise
  std::shared_ptr<const OutsideTls> files_;      // likewise
  Accounts accounts_;                            // likewise
  std::shared_ptr<const proxy::Identities> identities_;  // likewise
  std::map<std::string, std::vector<model::GatewayPort>> gateways_;  // the local services that are, by folded name
  // Of what a service's endpoints are made.
  struct ServiceMark {
    std::uint64_t health = 0;
    std::uint64_t resolver = 0;
    model::Protocol by_default = model::Protocol::Tcp;
    std::uint64_t gateways = 0;
    friend bool operator==(const ServiceMark&, const ServiceMark&) = default;
  };
  std::unordered_map<std::string, ServiceMark> service_marks_;  // by folded name
  proxy::ProxySnapshotPtr last_;
};

}  // namespace mesh::agent
