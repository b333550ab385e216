// One part of a service pair's calls, such as those that went to one instance. Plain values; any thread.
#pragma once

#include "model/telemetry/traffic_counts.h"

namespace mesh::model {

// Host and Zone are those of the instance. Reports carry these numbers, so only append.
#define MESH_TRAFFIC_DIMENSION_VALUES(E) \
  E(0, Instance, "instance")             \
  E(1, Host, "host")                     \
  E(2, Zone, "zone")                     \
  E(3, Subset, "subset")                 \
  E(4, Path, "path")                     \
  E(5, Status, "status")                 \
  E(6, Reason, "reason")                 \
  E(7, CallerHost, "caller-host")
MESH_ENUM(TrafficDimension, std::uint8_t, MESH_TRAFFIC_DIMENSION_VALUES)

// Stands for the values of a dimension that exceeded its limit.
inline constexpr std::string_view kOtherSlices = "(other)";

// The Reason slice of calls that ended at the DNS lookup. It is not a reason code: the proxy never saw them.
inline constexpr std::string_view kLookupFailedReason = "LOOKUP_FAILED";

// Positions in TrafficSlice::extras. Reports and files use the same order, so only append.
enum class SliceCount : std::uint8_t {
  ClientErrors,  // calls with a 4xx or gRPC error status that are not among the errors
  Stuck,         // Instance and Host: calls and connections that were waiting when the step ended
  Sent,          // Instance and Host: bytes on TCP connections that were open then
  Received,
  Segments,  // Host: data segments that the callers' agents sent to its agent
  Retransmits,
  Timed,  // Instance, Host, CallerHost and Path: as in TrafficColumn
  Micros,
  RoundTrips,  // Host and CallerHost: samples of the round trip between the two agents, and their sum
  RoundTripMicros,
  Replies,  // Instance and Host: as in TrafficColumn
  ErrorReplies,
  End,
};

// A call that has no value in a dimension, such as one for which no instance was chosen, is in none of its
// slices. Values: an instance is NODE/ID, a path is a template (path_template.h), a status is "503" or
// "grpc-14", and a reason is a reason code other than CONNECTED.
#define MESH_TRAFFIC_SLICE_FIELDS(F)                                                                         \
  F(1, std::uint32_t, dimension, "Dimension", "a TrafficDimension; readers skip one that they do not know")  \
  F(2, std::string, value, "Value", "")                                                                      \
  F(3, std::uint64_t, calls, "Calls", "")                                                                    \
  F(4, std::uint64_t, errors, "Errors", "calls that failed or that the mesh rejected")                       \
  F(5, std::uint64_t, retried, "Retried", "failed attempts that were repeated elsewhere; not part of Calls") \
  F(6, ListOf<std::uint64_t>, latencies, "Latencies",                                                        \
    "requests by kTrafficLatencyBounds, without trailing zeros")                                             \
  F(7, ListOf<std::uint64_t>, extras, "Extras",                                                              \
    "by SliceCount, without trailing zeros; none from released agents")
struct TrafficSlice {
  MESH_MESSAGE(TrafficSlice, MESH_TRAFFIC_SLICE_FIELDS)
};

[[nodiscard]] inline std::uint64_t slice_count(const TrafficSlice& slice, SliceCount which) {
  const auto position = static_cast<std::size_t>(which);
  return position < slice.extras.size() ? slice.extras[position] : 0;
}
void add_slice_count(TrafficSlice& slice, SliceCount which, std::uint64_t count);
// Adds all counts of `part` to `sum`.
void add_slice(TrafficSlice& sum, const TrafficSlice& part);

}  // namespace mesh::model
