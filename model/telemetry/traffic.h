// Traffic: what went between callers and services while two readings of an agent's metrics were taken (docs/reference/metrics.md, meshd_proxy_*).
// Pure; any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/schema/message.h"
#include "base/time.h"
#include "model/telemetry/connection.h"

namespace mesh::model {

#define MESH_PAIR_TRAFFIC_FIELDS(F)                                                                          \
  F(1, std::string, direction, "Direction", "outbound: of programs of this host; inbound: of other hosts")   \
  F(2, std::string, source, "Source", "who calls")                                                           \
  F(3, std::string, destination, "Destination", "the service")                                               \
  F(4, double, connections, "Connections", "that ended, a second")                                           \
  F(5, double, refused, "Refused", "share of them that never came about; or of requests, with 401, 403, 429") \
  F(6, double, requests, "Requests", "of HTTP that ended, a second")                                         \
  F(7, double, failed, "Failed", "share of them without an answer, or with a status that is the called side's failure")               \
  F(8, double, median, "Median", "of their seconds")                                                         \
  F(9, double, p99, "P99", "of their seconds: one in a hundred took longer")                                 \
  F(10, double, sent, "Sent", "bytes to the service, a second")                                              \
  F(11, double, received, "Received", "bytes from it, a second")                                          \
  F(12, double, calls, "Calls", "requests, and connections that do not carry HTTP, per second")              \
  F(13, double, errors, "Errors", "share of calls that failed or that the mesh rejected") \
  F(14, std::optional<double>, mean, "Mean", "seconds per request or turn; absent if not measured", kOmitEmpty) \
  F(15, double, turns, "Turns", "of TCP connections, per second", kOmitEmpty) \
  F(16, std::optional<double>, error_replies, "ErrorReplies", "share of replies; absent if not measured", kOmitEmpty) \
  F(17, double, waiting, "Waiting", "seconds that its oldest call has had no response, from 1 on", kOmitEmpty)
struct PairTraffic {
  MESH_MESSAGE(PairTraffic, MESH_PAIR_TRAFFIC_FIELDS)
};

#define MESH_TRAFFIC_FIELDS(F) F(1, ListOf<PairTraffic>, pairs, "Pairs", "the busiest first", kBare)
struct Traffic {
  MESH_MESSAGE(Traffic, MESH_TRAFFIC_FIELDS)
};

// Of two readings in the Prometheus text format, taken so far apart. REQUIRES apart > 0.
[[nodiscard]] Traffic traffic_between(std::string_view before, std::string_view after, Duration apart);

// The metrics count a call when it ends, so they omit a pair whose calls all hang. Adds such pairs at the front.
void add_waiting_calls(Traffic& traffic, const LiveConnections& open);

}  // namespace mesh::model
