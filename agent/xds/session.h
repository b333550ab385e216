// One client's stream of the Aggregated Discovery Service, in its state-of-the-world form. No I/O.
//
// Each resource type has at most one unacknowledged response. Changes in the meantime are combined into the
// next one. A rejected response is not repeated.
//
// grpc-go fails calls for a moment if a route selects a cluster that it has not loaded. It therefore gets its
// current routes again, with the new clusters in routes that match nothing, and the new routes only after
// those clusters' endpoints. grpc-js must not drop a cluster that it is still loading, so it gets new routes
// only after the endpoints of the current ones.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "agent/xds/translation.h"
#include "base/result.h"
#include "base/time.h"

namespace mesh::agent::xds {

inline constexpr std::size_t kNamesMax = 1'024;  // of one type on one stream
inline constexpr std::size_t kNameBytesMax = 1'024;
inline constexpr std::size_t kClientTextBytesMax = 512;     // longer errors and client names are truncated
inline constexpr std::size_t kBatchBytes = 1 << 20;         // of routes or endpoints in one response
inline constexpr std::size_t kBytesPerService = 128 << 20;  // in the sessions of one caller
inline constexpr Duration kLoadWaitMax = seconds(5);        // clients give up on a resource after 15 s
inline constexpr Duration kAnnounceWaitMax = 2 * kLoadWaitMax;  // for a client to load new clusters

// In the order of sending: a client learns of a new route before the old one's endpoints disappear.
inline constexpr std::array<std::string_view, 4> kTypeUrls = {
    "type.googleapis.com/envoy.config.listener.v3.Listener",
    "type.googleapis.com/envoy.config.route.v3.RouteConfiguration",
    "type.googleapis.com/envoy.config.cluster.v3.Cluster",
    "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment"};

struct DiscoveryRequest {
  std::string type_url;
  std::set<std::string> names;
  bool has_version = false;  // the client has accepted a response of this type, perhaps on an earlier stream
  std::string nonce;
  std::optional<std::string> error;  // printable; set if the client rejects the response with that nonce
  std::string client;                // printable name and version of its library; node.id is never read
};

// Fails with Invalid or Corrupt.
[[nodiscard]] Result<DiscoveryRequest> parse_request(ByteView message);

class Session {
 public:
  // `caller` is the service that the kernel identified.
  explicit Session(std::string caller) : caller_(std::move(caller)) {}

  // Ignores other resource types. Returns true if the request rejects the latest response.
  bool on_request(const DiscoveryRequest& request);
  // Rebuilds the resources that are new or outdated. Call it after each request and for each snapshot.
  // Returns false, and the stream must end, if they need more than `bytes_max`.
  [[nodiscard]] bool update(const proxy::ProxySnapshot& snapshot, std::size_t bytes_max = kBytesPerService);
  [[nodiscard]] std::size_t bytes() const { return bytes_; }

  // The responses that are due. Call it at next_deadline() too. REQUIRES a successful update() since the last
  // request.
  [[nodiscard]] std::vector<Bytes> poll(MonoTime now);
  [[nodiscard]] MonoTime next_deadline() const { return deadline_; }

  // The services that the subscriptions need. The caller may call each of them.
  [[nodiscard]] std::set<std::string> services() const;
  // The error of a rejection that no acknowledgment has followed; empty if there is none.
  [[nodiscard]] std::string rejection() const;
  // From the first request that names it.
  [[nodiscard]] const std::string& client() const { return client_; }

 private:
  // The routes that a client uses. Empty until this stream has sent some. Only Go and Node need them.
  struct ActiveRoutes {
    Bytes body{};
    std::set<std::string> clusters{};
    std::set<std::string> announced{};
    MonoTime wait_until = kNever;
  };
  struct Subscription {
    std::optional<Resource> resource;
    std::optional<std::uint64_t> sent_hash;
    bool cached = false;  // by the client, from this stream or an earlier one
    bool changed = false;
    MonoTime wait_until = kNever;
    ActiveRoutes active;
  };
  struct Type {
    std::map<std::string, Subscription> subscriptions;
    bool requested = false;
    std::string unacknowledged;  // nonce
    std::string rejection;
  };

  [[nodiscard]] bool is_withheld(Subscription& subscription, MonoTime now);
  // Returns nothing if the new routes can be sent. Otherwise returns the routes to send first, or no bytes.
  [[nodiscard]] std::optional<Bytes> announce_clusters(const std::string& name, Subscription& routes,
                                                       MonoTime now);
  [[nodiscard]] bool is_loading(ActiveRoutes& active, MonoTime now);
  [[nodiscard]] bool has_loaded(const std::set<std::string>& clusters) const;
  [[nodiscard]] std::optional<Bytes> respond(std::size_t type, MonoTime now);

  std::string caller_;
  std::string client_;
  Library library_ = Library::Other;
  std::array<Type, kTypeUrls.size()> types_;
  Policy policy_;
  std::size_t bytes_ = 0;
  std::uint64_t responses_ = 0;
  MonoTime deadline_ = kNever;
};

}  // namespace mesh::agent::xds
