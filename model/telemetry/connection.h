// What `meshctl connections` and `whoami` tell: the connections that a host's agent carries at this moment, and who a process of
// the host is. Plain values; any thread.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "base/schema/message.h"
#include "base/time.h"

namespace mesh::model {

#define MESH_CONNECTION_SIDE_VALUES(E) E(0, Source, "source") E(1, Destination, "destination")
MESH_ENUM(ConnectionSide, std::uint8_t, MESH_CONNECTION_SIDE_VALUES)

#define MESH_LIVE_CONNECTION_FIELDS(F)                                                                        \
  F(1, ConnectionSide, side, "Side", "source: a program of this host calls; destination: another host's does") \
  F(2, std::string, source, "Source", "who calls: a service, or node/NAME; empty: not known yet")              \
  F(3, std::string, destination, "Destination", "the service called; empty: not known yet")                    \
  F(4, std::string, peer, "Peer", "the other host; empty: both programs are on this one")                      \
  F(5, std::string, from, "From", "address that the connection came from")                                     \
  F(6, std::string, to, "To", "address that it was passed on to; empty: not connected yet")                    \
  F(7, std::uint64_t, sent, "Sent", "bytes to the destination")                                                \
  F(8, std::uint64_t, received, "Received", "bytes to the source")                                             \
  F(9, Duration, age, "Age", "since it was accepted")                                                          \
  F(10, std::string, rule, "Rule", "id of the intention or grant that allows it; default; empty: the other host decides") \
  F(11, bool, audited, "Audited", "that rule is an audit: the connection would be denied", kOmitEmpty)        \
  F(12, std::uint64_t, requests, "Requests", "HTTP: so far; each goes to an instance of its own", kOmitEmpty) \
  F(13, Duration, waiting, "Waiting", "how long its oldest request or TCP turn has had no response", kOmitEmpty)
struct LiveConnection {
  MESH_MESSAGE(LiveConnection, MESH_LIVE_CONNECTION_FIELDS)
};

#define MESH_LIVE_CONNECTIONS_FIELDS(F)                                                                       \
  F(1, std::uint64_t, total, "Total", "that match the question")                                               \
  F(2, ListOf<LiveConnection>, connections, "Connections", "the first of them, in no order")
struct LiveConnections {
  MESH_MESSAGE(LiveConnections, MESH_LIVE_CONNECTIONS_FIELDS)
};

// What `meshctl explain` is asked. Names are folded; without a method it is about a connection.
struct ExplainQuestion {
  std::string source;  // a service, or node/NAME
  std::string destination;
  std::string method{};
  std::string path{};  // with its query
  std::vector<std::pair<std::string, std::string>> headers{};
};

// What `meshctl whoami` tells of a process of this host.
#define MESH_PROCESS_IDENTITY_FIELDS(F)                                                                       \
  F(1, std::string, identity, "Identity", "what it calls as: a service, or node/NAME; empty: it may call as nobody") \
  F(2, std::string, process, "Process", "what counts of it: user and cgroup")                                  \
  F(3, std::string, reason, "Reason", "the rules that make it that service, or why it is none")
struct ProcessIdentity {
  MESH_MESSAGE(ProcessIdentity, MESH_PROCESS_IDENTITY_FIELDS)
};

}  // namespace mesh::model
