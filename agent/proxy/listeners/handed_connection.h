// A connection whose bytes flow, on its way from a process that ends to its successor: neither program notices. What is
// still being set up cannot be handed over; Handover waits for it. Worker loop only.
#pragma once

#include <optional>
#include <string>

#include "agent/proxy/listeners/connection.h"
#include "agent/proxy/http/forwarded.h"
#include "agent/proxy/transport/peer.h"
#include "agent/proxy/tcp/relay.h"
#include "agent/proxy/telemetry/turn_state.h"
#include "base/os/fd.h"
#include "base/schema/message.h"
#include "model/telemetry/connection.h"

namespace mesh::proxy {

// Of a connection on which requests come, between two of them. It has no destination of its own.
#define MESH_HTTP_STATE_FIELDS(F)                                                     \
  F(1, net::HandedState, client, "Client", "")                                        \
  F(2, std::string, early, "Early", "read of the next request already", kBytes)       \
  F(3, std::string, port, "Port", "of the service called, by name")                   \
  F(4, Outsider, outsider, "Outsider", "of an ingress")
struct HttpState {
  MESH_MESSAGE(HttpState, MESH_HTTP_STATE_FIELDS)
};

// The instance to which an outbound relay leads, for traffic reports.
#define MESH_CALLED_INSTANCE_FIELDS(F)     \
  F(1, std::string, node_id, "NodeID", "") \
  F(2, std::string, id, "ID", "")          \
  F(3, std::string, zone, "Zone", "")      \
  F(4, std::string, agent, "Agent", "its address; empty unless it is on another host of this site")
struct CalledInstance {
  MESH_MESSAGE(CalledInstance, MESH_CALLED_INSTANCE_FIELDS)
};

#define MESH_CONNECTION_STATE_FIELDS(F)                                                            \
  F(1, model::ConnectionSide, side, "Side", "")                                                    \
  F(2, std::string, source, "Source", "proven name")                                               \
  F(3, std::string, destination, "Destination", "the service called")                              \
  F(4, std::string, instance, "Instance", "of this node, which decides; empty: another node does") \
  F(5, std::optional<Peer>, peer, "Peer", "the other agent; none: both programs are on this host") \
  F(6, Duration, age, "Age", "since it was accepted")                                              \
  F(7, RelayState, relay, "Relay", "")                                                             \
  F(8, std::optional<HttpState>, http, "HTTP", "instead of a relay")                               \
  F(9, std::optional<AllowedRequest>, request, "Request", "after which another protocol is spoken") \
  F(10, bool, from_elsewhere, "FromElsewhere", "its client is no program of this host") \
  F(20, std::uint64_t, pinned, "Pinned", "the model::InstanceHash that the client addressed; 0: the service") \
  F(21, std::optional<DirectTarget>, direct, "Direct", "set if its listener leads to one instance") \
  F(22, std::string, listener, "Listener", "the address of its ingress listener; empty: none") \
  F(23, std::string, frontend, "Frontend", "the address that selected the pinned instance; empty: none") \
  F(24, std::string, container_ip, "ContainerIP", "of its client; empty: that is in no container", kOmitEmpty) \
  F(25, std::string, captured, "Captured", "the registered address that selected the pinned instance; empty: none", kOmitEmpty) \
  F(26, std::optional<bool>, has_tcp_limits, "HasTCPLimits", "its service's timeouts replace silence_timeout; none: unknown", kOmitEmpty) \
  F(27, std::optional<TurnState>, turns, "Turns", "of a relay; none from releases up to 0.4.0", kOmitEmpty) \
  F(28, std::optional<CalledInstance>, called, "Called", "likewise", kOmitEmpty) \
  F(29, std::string, person_token, "PersonToken", "its accessor; empty: the client is not a person's workstation", kOmitEmpty)
struct ConnectionState {
  MESH_MESSAGE(ConnectionState, MESH_CONNECTION_STATE_FIELDS)
};

struct HandedConnection {
  ConnectionState state{};
  UniqueFd source{};
  UniqueFd destination{};  // none with state.http
};

// The successor's side of it. Policy is checked when the first snapshot comes.
class ContinuedConnection final : public Connection {
 public:
  ContinuedConnection(ConnectionTable& table, HandedConnection handed);
  void start() override;
  [[nodiscard]] bool from_elsewhere() const override { return from_elsewhere_; }

 private:
  void release() override;
  const bool from_elsewhere_;
  std::unique_ptr<HandedConnection> handed_;  // until start()
};

}  // namespace mesh::proxy
