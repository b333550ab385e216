// Translates the proxy's snapshot into the xDS resources of one caller. No I/O.
//
// Every name has a resource, so a client never waits for one that does not exist. A service that the caller
// may not call appears not to exist. A cluster's name lists its failover targets, as in "v2.web,backup",
// so a restarted agent can serve the names that its clients already have.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "agent/proxy/snapshot/snapshot.h"
#include "agent/xds/protobuf.h"

namespace mesh::agent::xds {

// Together these keep a response below the 4 MiB that gRPC clients accept.
inline constexpr std::size_t kTargetsMax = 8;         // of a cluster
inline constexpr std::size_t kEndpointsMax = 10'000;  // of a cluster
inline constexpr std::size_t kRoutesBytesMax = 1 << 20;

// Has no endpoints, so its calls fail immediately. Clients print the name in their errors.
inline constexpr std::string_view kFailingCluster = "no-route:run-meshctl-explain";

// The gRPC implementations whose faults the resources avoid.
enum class Library : std::uint8_t {
  Other,
  Core,  // C++, Python, Ruby and PHP: expires a route's timeout 1 to 2 s early
  Go,    // selects a new cluster before its balancer knows it
  Java,  // keeps its endpoints after an update without any
  Node,  // reports a cluster as missing 15 s after it dropped a request for it that had no response
};

// What a resource lacks because the catalog is partial or has just changed.
enum class Gap : std::uint8_t {
  None,
  Failover,  // it has no endpoints, and a failover target is not loaded
  Service,   // a first target is not loaded
  Subset,    // its subset was deleted, so the client is about to switch to another cluster
};

struct Resource {
  Bytes body;
  Gap gap = Gap::None;
  // The entries of the endpoint table that it was built from. Null if there was none.
  std::map<std::string, std::shared_ptr<const proxy::ServiceEndpoints>> inputs;
  std::set<std::string> services;  // to load and keep loaded
  std::set<std::string> clusters;  // that its routes name, except kFailingCluster
};

// A difference between what the proxy and a proxyless client do.
struct Note {
  bool fails_calls = false;
  std::string where;
  std::string what;
  std::string remedy;  // empty: change the setting, or use the proxy

  friend bool operator==(const Note&, const Note&) = default;
};

// The parts of a snapshot that resources depend on, in addition to Resource::inputs.
using Policy = std::array<std::shared_ptr<const void>, 5>;
[[nodiscard]] Policy policy_of(const proxy::ProxySnapshot& snapshot);

// Builds one resource. The arguments must outlive it. `notes` may be null.
class Translation {
 public:
  Translation(const proxy::ProxySnapshot& snapshot, const std::string& caller,
              Library library = Library::Other, std::vector<Note>* notes = nullptr)
      : snapshot_(snapshot), caller_(caller), library_(library), notes_(notes) {}

  [[nodiscard]] Resource listener(const std::string& name) &&;
  [[nodiscard]] Resource routes(const std::string& name) &&;
  [[nodiscard]] Resource cluster(const std::string& name) &&;
  [[nodiscard]] Resource endpoints(const std::string& name) &&;

 private:
  using Targets = std::vector<model::RouteTarget>;
  using Rule = model::RouteChain::Rule;
  enum class Match : std::uint8_t { Exact, Never, Wider };

  // translation.cc
  [[nodiscard]] bool may_call(const std::string& service) const;
  [[nodiscard]] std::shared_ptr<const proxy::ServiceEndpoints> read(const model::RouteTarget& target);
  [[nodiscard]] std::vector<const proxy::MeshEndpoint*> reachable(const model::RouteTarget& target,
                                                                  std::set<net::Address>& taken, bool silent);
  void note(bool fails_calls, const std::string& where, std::string what, std::string remedy = {});

  // routes.cc
  [[nodiscard]] std::vector<Rule> rules_of(const std::string& service);
  [[nodiscard]] Match match(const Rule& rule, const std::string& host, const std::string& where, Proto& out);
  [[nodiscard]] bool is_expressible(const model::RouteWay& way, const std::string& where);
  [[nodiscard]] std::string cluster_for(const Targets& targets, const std::string& where);
  [[nodiscard]] Proto action(const Rule& rule, const std::string& where);
  void note_settings(const model::ServiceHttp& http, const std::string& where);
  void note_upstream(const std::string& service);

  const proxy::ProxySnapshot& snapshot_;
  const std::string& caller_;
  Library library_;
  std::vector<Note>* notes_;
  Resource out_;
};

// Routes for a virtual host that match no call, but make the client load these clusters.
[[nodiscard]] Bytes unmatched_routes(const std::set<std::string>& clusters);

}  // namespace mesh::agent::xds
