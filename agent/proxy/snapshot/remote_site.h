// What the data plane knows about each peered cluster. In this folder a "site" is such a cluster, and a
// "peer" is the agent at the other end of a connection. Immutable; any thread.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/time.h"
#include "model/peering/qualified_name.h"

namespace mesh::federation {
class PeerTrust;
struct TunnelRoute;
}  // namespace mesh::federation

namespace mesh::proxy {

using model::CallerName;
using model::ServiceName;

struct RemoteSite {
  std::shared_ptr<const federation::PeerTrust> trust{};    // never null
  std::shared_ptr<const federation::TunnelRoute> route{};  // null: its hosts are dialed directly
  std::vector<Bytes> expired_roots{};  // key hashes; unlike a revoked root, these keep their connections
  bool reachable = true;               // a local gateway has a link to it
  Duration round_trip{};
  std::string import_error{};  // why the peering is FAILING, if it is

  friend bool operator==(const RemoteSite&, const RemoteSite&) = default;
};

struct RemoteSites {
  std::map<std::string, RemoteSite, std::less<>> by_alias;

  // Each returns null if there is no such trusted site.
  [[nodiscard]] const RemoteSite* of(const model::QualifiedName& name) const;
  [[nodiscard]] const RemoteSite* of_cluster(std::string_view cluster_id) const;
  [[nodiscard]] const RemoteSite* of_peering(std::string_view peering_id) const;
  // Null unless the service is reached through gateways. The pointer changes only when the route does.
  [[nodiscard]] std::shared_ptr<const federation::TunnelRoute> route_of(const ServiceName& service) const;
};

// Identifies a host of another site in connection pools and session caches. Its address cannot: sites may
// overlap, and all tunnels lead to the same gateways.
[[nodiscard]] inline std::string remote_host_key(const std::string& peering_id, const std::string& node_id) {
  return peering_id + '/' + node_id;
}

}  // namespace mesh::proxy
