// Canaries of a service-splitter (config_entry.h): one split gets more and more of the requests while it does as well as the others, and
// none once it does not. Agents count what became of the requests, the leader decides (server/traffic/canary_plan.h). Plain values; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/schema/message.h"
#include "base/time.h"

namespace mesh::model {

// What it leaves open, with_defaults() says.
#define MESH_CANARY_FIELDS(F)                                                                                \
  F(1, std::string, service, "Service", "as in its split", kOmitEmpty, kSince<2>)                            \
  F(2, std::string, service_subset, "ServiceSubset", "likewise", kOmitEmpty, kSince<2>)                      \
  F(3, ListOf<double>, steps, "Steps", "its weights, one after the other; none: 5, 25, 50, 100", kOmitEmpty, kSince<2>) \
  F(4, Duration, interval, "Interval", "of each step, at least; 0: 1m", kOmitEmpty, kSince<2>)               \
  F(5, std::uint32_t, min_requests, "MinRequests", "in each step, of the canary and of the others; 0: 100", kOmitEmpty, kSince<2>) \
  F(6, std::optional<double>, max_error_increase, "MaxErrorIncrease", "how many more of 100 requests may fail than of the others; none: 1", kOmitEmpty, kSince<2>) \
  F(7, double, max_latency_ratio, "MaxLatencyRatio", "of its 95th percentile to that of the others; 0: 1.5", kOmitEmpty, kSince<2>) \
  F(8, std::string, version, "Version", "free text: another one, and it begins anew", kOmitEmpty, kSince<2>)
struct Canary {
  MESH_VERSIONED_MESSAGE(Canary, MESH_CANARY_FIELDS)
};

inline constexpr std::size_t kCanaryStepsMax = 16;
inline constexpr std::size_t kCanaryVersionBytesMax = 128;
inline constexpr Duration kCanaryIntervalMin = seconds(1);
inline constexpr Duration kCanaryIntervalMax = hours(7 * 24);

[[nodiscard]] Canary with_defaults(Canary canary);

#define MESH_CANARY_STATE_VALUES(E) E(0, Running, "running") E(1, Done, "done") E(2, RolledBack, "rolled-back")
MESH_ENUM(CanaryState, std::uint8_t, MESH_CANARY_STATE_VALUES)

#define MESH_CANARY_CHANGE_FIELDS(F)                                                                         \
  F(1, WallTime, at, "At", "", 0, kSince<2>)                                                                 \
  F(2, double, weight, "Weight", "of the canary from then on", 0, kSince<2>)                                 \
  F(3, std::string, reason, "Reason", "for people", 0, kSince<2>)
struct CanaryChange {
  MESH_VERSIONED_MESSAGE(CanaryChange, MESH_CANARY_CHANGE_FIELDS)
};

#define MESH_CANARY_STATUS_FIELDS(F)                                                                         \
  F(1, CanaryState, state, "State", "", 0, kSince<2>)                                                        \
  F(2, double, weight, "Weight", "of the canary, instead of the one in Splits; the others share the rest", 0, kSince<2>) \
  F(3, ListOf<CanaryChange>, history, "History", "the last one is in force", 0, kSince<2>)
struct CanaryStatus {
  MESH_VERSIONED_MESSAGE(CanaryStatus, MESH_CANARY_STATUS_FIELDS)
};

// ---- what agents count

#define MESH_CANARY_SIDE_FIELDS(F)                                                                           \
  F(1, std::uint64_t, requests, "Requests", "")                                                              \
  F(2, std::uint64_t, failed, "Failed", "of these")                                                          \
  F(3, ListOf<std::uint64_t>, latencies, "Latencies", "the others, by latency_bucket()")                      \
  F(4, std::uint64_t, responses, "Responses", "requests that did not fail; 0 from agents before 0.4.0")      \
  F(5, std::uint64_t, client_errors, "ClientErrors", "responses with a 4xx status or another gRPC error")
struct CanarySide {
  MESH_MESSAGE(CanarySide, MESH_CANARY_SIDE_FIELDS)
};

// index: of the splitter as it was when they were sent, so that each step has its own.
#define MESH_CANARY_COUNTS_FIELDS(F)                                                                         \
  F(1, std::string, service, "Service", "whose splitter it is")                                              \
  F(2, std::uint64_t, index, "Index", "its ModifyIndex")                                                     \
  F(3, CanarySide, canary, "Canary", "")                                                                     \
  F(4, CanarySide, others, "Others", "")
struct CanaryCounts {
  MESH_MESSAGE(CanaryCounts, MESH_CANARY_COUNTS_FIELDS)
};

// What an agent has counted since the report before.
#define MESH_CANARY_REPORT_FIELDS(F) F(1, ListOf<CanaryCounts>, counts, "Counts", "")
struct CanaryReport {
  MESH_MESSAGE(CanaryReport, MESH_CANARY_REPORT_FIELDS)
};

inline constexpr std::size_t kCanariesToldMax = 256;      // of one agent, at a time
inline constexpr std::size_t kLatencyBucketsPerDouble = 8;
inline constexpr std::size_t kLatencyBuckets = 1 + 14 * kLatencyBucketsPerDouble;  // up to 82 s
inline constexpr Duration kLatencyFloor = milliseconds(5);  // what takes less is in the first bucket: nobody minds it
[[nodiscard]] std::size_t latency_bucket(Duration took);

}  // namespace mesh::model
