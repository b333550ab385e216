// Everything that a seed decides before its run: the topology, the settings, the requests and the troubles.
// Host 0 is the source, where the client runs.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "tests/sim/proxy/clock.h"
#include "tests/sim/proxy/wire.h"

namespace mesh::proxy_sim {

inline constexpr std::size_t kHostsMax = 4;

enum class Protocol : std::uint8_t { Http1, Http2, Grpc, Tcp };

struct Body {
  struct Piece {
    Duration delay{};  // after the previous one has been sent
    std::size_t bytes = 0;
  };
  std::vector<Piece> pieces;
  Duration end_delay{};
  bool has_length = false;
  bool has_trailers = false;

  [[nodiscard]] std::size_t size() const;
  [[nodiscard]] Duration longest_delay() const;
};

// What an application does with one copy of a request.
struct Reply {
  enum class Ending : std::uint8_t { Complete, Close, Abort, ResetStream, Refuse, GoAway };
  static constexpr std::size_t kWholeRequest = SIZE_MAX;

  Duration read_pause{};  // after the headers
  bool sends_continue = true;
  std::size_t after_bytes = kWholeRequest;  // of the request, the reply begins
  Duration delay{};                         // and after this time
  int status = 200;                         // 0: the ending comes in place of a response
  int grpc_status = 0;
  bool has_body = true;
  Body body;
  Ending ending = Ending::Complete;
  ResetCode code = ResetCode::Internal;   // of ResetStream
  bool ends_at_deadline = false;          // the ending comes just before the time in the request's header
  bool forges_reason = false;             // claims that the request has reached no application
  Duration drops_upload_after = kNoTime;  // from the end of an early response to a reset
  bool closes = false;  // declines the rest of the request, and closes an HTTP/1.1 connection
};

struct Request {
  Time start{};
  bool http2 = false;
  std::string method = "GET";
  bool has_idempotency_key = false;
  bool expects_continue = false;
  bool has_body = false;
  Body body;
  Duration timeout{};                    // in a header
  std::optional<std::uint32_t> retries;  // likewise
  int user = 0;                          // what sticky sessions hash
  Duration read_pause{};
  bool half_closes = false;
  Duration abort_after = kNoTime;
  bool aborts_with_fin = false;
  Duration authorizer_delay{};
  bool authorized = true;
  std::vector<Reply> replies;  // for each copy; the last one repeats

  [[nodiscard]] bool is_idempotent() const { return method != "POST"; }
  [[nodiscard]] bool is_repeatable() const { return is_idempotent() || has_idempotency_key; }
};

struct Trouble {
  enum class Kind : std::uint8_t {
    // Of an instance:
    Refuses,     // it has stopped listening
    QueueFull,   // it does not accept connections
    Errors,      // it returns 503 or UNAVAILABLE
    ClosesIdle,  // it closes its idle connections, or sends GOAWAY, at `from`
    Unhealthy,   // the catalog says so
    // Of a host:
    Gap,    // the network drops its packets for a few seconds
    Lost,   // and permanently
    Cut,    // its connections are reset at `from`
    Drain,  // its agent stops, with `until` as the deadline
    // Of the service:
    Denied,
  };
  Kind kind;
  std::size_t target = 0;
  Interval during;

  [[nodiscard]] bool is_of_instance() const { return kind < Kind::Gap; }
};

// Zero means none.
struct Settings {
  Duration timeout{};
  Duration try_timeout{};
  Duration idle_timeout{};
  std::uint32_t retries = 0;
  std::vector<std::uint32_t> retry_on{502, 503, 504, 14};
  Duration hedge_after{};
  bool allows_overrides = false;
  bool sticky = false;
  bool retains_bodies = true;  // until their delivery; false: the source has no memory for that
  // The circuit breaker:
  std::uint32_t requests_max = 0;  // or connections, for TCP
  std::uint32_t pending_max = 0;
  // The route's filters:
  Duration injected_delay{};
  std::uint64_t request_bytes_max = 0;
  bool collects_bodies = false;  // for a contract in audit mode
  bool mirrors = false;
  // On the instances' hosts:
  bool has_authorizer = false;
  std::uint32_t instance_connections_max = 0;
  Duration instance_connect_timeout{};
  Duration instance_request_timeout{};
  Duration instance_idle_timeout{};
};

struct Scenario {
  Protocol protocol = Protocol::Http1;  // of the applications
  std::size_t hosts = 1;
  std::vector<std::size_t> instances;  // their hosts
  Duration network_delay{};            // in one direction
  Duration turn_max{};                 // of the event loop
  std::size_t socket_buffer_bytes = 0;
  bool batches_sends = false;
  Duration keep_alive_timeout{};  // after which instances close an idle connection; zero: never
  bool announces_keep_alive = false;
  Settings settings;
  std::vector<Request> requests;
  std::vector<Trouble> troubles;

  [[nodiscard]] bool affects(const Trouble& trouble, std::size_t instance) const;
  [[nodiscard]] bool has_trouble(Trouble::Kind kind, std::size_t instance, Time time) const;
};

[[nodiscard]] Scenario generate_scenario(std::uint64_t seed);
// Moves all requests and troubles.
void delay_scenario(Scenario& scenario, Duration delay);
// For the trace.
[[nodiscard]] std::vector<std::string> describe(const Scenario& scenario);
[[nodiscard]] std::string describe(const Trouble& trouble);

// Addresses.
inline constexpr std::uint16_t kOutboundPort = 15001;
inline constexpr std::uint16_t kAuthorizerPort = 7000;  // the hosts share one authorizer
inline constexpr std::uint16_t kMirrorPort = 7001;      // its instance is on the last host
[[nodiscard]] inline std::uint16_t instance_port(std::size_t instance) {
  return static_cast<std::uint16_t>(8000 + instance);
}
[[nodiscard]] inline SocketAddress mesh_address(std::size_t host) {
  return {static_cast<std::uint32_t>(0x0a000001 + host), static_cast<std::uint16_t>(9000 + host)};
}

}  // namespace mesh::proxy_sim
