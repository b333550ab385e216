// What `meshctl tap` shows: HTTP requests and connections of a host's data plane as they end. Plain values; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/schema/message.h"
#include "base/result.h"
#include "base/time.h"
#include "model/telemetry/connection.h"

namespace mesh::model {

#define MESH_TAP_EVENT_VALUES(E) E(0, Request, "request") E(1, Opened, "opened") E(2, Closed, "closed")
MESH_ENUM(TapEvent, std::uint8_t, MESH_TAP_EVENT_VALUES)

#define MESH_TAPPED_FIELDS(F)                                                                                     \
  F(1, WallTime, time, "Time", "of its end")                                                                      \
  F(2, TapEvent, event, "Event", "request: of HTTP; opened, closed: a connection that carries something else, or was refused") \
  F(3, ConnectionSide, side, "Side", "source: a program of this host calls; destination: another host's does")    \
  F(4, std::string, source, "Source", "who calls: a service, or node/NAME; empty: not known")                     \
  F(5, std::string, destination, "Destination", "the service called; empty: not known")                           \
  F(6, std::string, method, "Method", "of the request", kOmitEmpty)                                               \
  F(7, std::string, path, "Path", "without the query, which may hold secrets", kOmitEmpty)                        \
  F(8, std::int32_t, status, "Status", "of the answer; 0: none", kOmitEmpty)                                      \
  F(9, Duration, took, "Took", "from its beginning to its end")                                                   \
  F(10, std::uint32_t, tries, "Tries", "instances asked", kOmitEmpty)                                             \
  F(11, std::string, reason, "Reason", "a reason code; CONNECTED: it went as it should")                          \
  F(12, std::string, endpoint, "Endpoint", "the instance asked last", kOmitEmpty)                                 \
  F(13, std::uint64_t, sent, "Sent", "bytes to the destination")                                                  \
  F(14, std::uint64_t, received, "Received", "bytes to the source")                                               \
  F(15, ListOf<std::string>, request_headers, "RequestHeaders", "where asked for: NAME: VALUE, without credentials", kOmitEmpty) \
  F(16, ListOf<std::string>, answer_headers, "AnswerHeaders", "likewise", kOmitEmpty)                             \
  F(17, std::uint64_t, lost, "Lost", "before this one, since nobody took them in time", kOmitEmpty)              \
  F(18, std::string, node, "Node", "the host that saw the event", kOmitEmpty)                                     \
  F(19, std::string, instance, "Instance", "ID of the destination instance, if known", kOmitEmpty)           \
  F(20, std::string, listener, "Listener", "GATEWAY:PORT, if a gateway received the request", kOmitEmpty)
struct Tapped {
  MESH_MESSAGE(Tapped, MESH_TAPPED_FIELDS)

  // Sets the node, and takes a missing instance ID from the endpoint.
  void set_origin(std::string_view node_name);
};

// What a filter looks at. Borrowed.
struct TapFacts {
  TapEvent event;
  std::string_view source;
  std::string_view destination;
  std::string_view method{};
  std::string_view path{};
  std::int32_t status = 0;
  std::string_view listener{};  // also matches a filter's destination
};

// What is shown; an empty field asks for nothing. Names are folded. What only a request has leaves connections out.
struct TapFilter {
  std::string source{};
  std::string destination{};
  std::string method{};
  std::string path{};          // its beginning, as routes have rewritten it
  std::int32_t status_min = 0;
  std::int32_t status_max = 999;
  bool headers = false;        // shown, too

  [[nodiscard]] bool wants_requests_only() const { return !method.empty() || !path.empty() || status_min != 0 || status_max != 999; }
  [[nodiscard]] bool matches(const TapFacts& one) const;
  // "503" or "5xx". Invalid: anything else.
  Status take_status(std::string_view text);
};

}  // namespace mesh::model
