// Additive traffic counts, how the proxy's metrics map to them, and the rates that follow. Pure; any thread.
#pragma once

#include <array>

#include "base/schema/message.h"

namespace mesh::model {

// The bounds of meshd_proxy_http_request_seconds.
inline constexpr std::array kTrafficLatencyBounds = {0.00005, 0.0001, 0.00025, 0.0005, 0.001, 0.0025,
                                                     0.005,   0.01,   0.025,   0.05,   0.1,   0.25,
                                                     0.5,     1.0,    2.5,     5.0,    10.0};

// Positions in TrafficCounts. Reports use the same order, so only append.
struct TrafficColumn {
  enum : std::uint8_t {
    Connections,
    NotConnected,
    Requests,
    Rejected,  // with 401, 403 or 429
    Failed,
    Denied,  // by intentions
    Sent,
    Received,
    Latency,                                             // the first bucket
    Calls = Latency + kTrafficLatencyBounds.size() + 1,  // requests, and connections that do not carry HTTP
    Errors,                                              // calls that failed or that the mesh rejected
    // Released agents report none of the rest. Without Timed and Micros, the time is not measured.
    Timed,  // requests that ended, and turns of TCP connections: from the client's bytes to the server's next
    Micros,   // their time at the caller's agent; a turn that is still open adds what it has run in this step
    Replies,  // of Redis or PostgreSQL; without any, error replies are not measured
    ErrorReplies,  // those that report an error; not part of Errors
    Turns,         // the part of Timed that is TCP
    End,
  };
};
using TrafficCounts = std::array<double, TrafficColumn::End>;

#define MESH_TRAFFIC_RATES_FIELDS(F)                                                                      \
  F(1, std::string, source, "Source", "", kOmitEmpty)                                                     \
  F(2, std::string, destination, "Destination", "", kOmitEmpty)                                           \
  F(3, WallTime, time, "Time", "start of the step", kOmitEmpty)                                           \
  F(4, double, requests, "Requests", "per second")                                                        \
  F(5, double, connections, "Connections", "closed per second")                                           \
  F(6, double, failed, "Failed", "share of requests")                                                     \
  F(7, double, refused, "Refused", "share of calls")                                                      \
  F(8, double, denied, "Denied", "per second")                                                            \
  F(9, double, median, "Median", "seconds")                                                               \
  F(10, double, p99, "P99", "seconds")                                                                    \
  F(11, double, sent, "Sent", "bytes per second")                                                         \
  F(12, double, received, "Received", "bytes per second")                                                 \
  F(13, double, calls, "Calls", "per second")                                                             \
  F(14, double, errors, "Errors", "share of calls")                                                       \
  F(15, std::optional<double>, mean, "Mean", "seconds per request or turn; absent if not measured",       \
    kOmitEmpty)                                                                                           \
  F(16, double, turns, "Turns", "of TCP connections, per second", kOmitEmpty)                             \
  F(17, std::optional<double>, error_replies, "ErrorReplies", "share of replies; absent if not measured", \
    kOmitEmpty)
struct TrafficRates {
  MESH_MESSAGE(TrafficRates, MESH_TRAFFIC_RATES_FIELDS)
};

// Adds the growth of a counter, or of a histogram's sum or count. `outcome` is its reason, result or code
// label.
void count_traffic(TrafficCounts& counts, std::string_view metric, std::string_view outcome, double growth);

// Estimates Calls and Errors for the counts of a released agent, which reports neither. Such an agent cannot
// distinguish the mesh's 403 from the application's, so neither is an error.
void complete_counts(TrafficCounts& counts);

// Seconds per request or turn; none if the time was not measured. If no call ended in the period, this is how
// long they have waited in it, so at most the period.
[[nodiscard]] std::optional<double> mean_time(double timed, double micros, Duration period);

// All zero for an empty period.
[[nodiscard]] TrafficRates traffic_rates(const TrafficCounts& counts, Duration period);

}  // namespace mesh::model
