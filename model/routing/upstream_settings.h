// Settings for calls to a service that both service-defaults and gateway entries use. Plain values; any
// thread.
#pragma once

#include <cstdint>
#include <optional>

#include "base/schema/message.h"

namespace mesh::model {

// See agent/proxy/balancing/candidates.h. A field that is zero or absent keeps its default.
#define MESH_PASSIVE_HEALTH_CHECK_FIELDS(F)                                                              \
  F(1, Duration, interval, "Interval", "between comparisons of the instances", kOmitEmpty, kSince<2>)    \
  F(2, std::uint32_t, max_failures, "MaxFailures", "consecutive failed requests", kOmitEmpty, kSince<2>) \
  F(3, std::optional<std::uint32_t>, enforcing_consecutive_5xx, "EnforcingConsecutive5xx",               \
    "percentage of ejections that are enforced; 0: none", kOmitEmpty, kSince<2>)                         \
  F(4, std::optional<std::uint32_t>, max_ejection_percent, "MaxEjectionPercent",                         \
    "of the instances; one can always be ejected", kOmitEmpty, kSince<2>)                                \
  F(5, Duration, base_ejection_time, "BaseEjectionTime", "doubles with each consecutive ejection",       \
    kOmitEmpty, kSince<2>)
struct PassiveHealthCheck {
  MESH_VERSIONED_MESSAGE(PassiveHealthCheck, MESH_PASSIVE_HEALTH_CHECK_FIELDS)
};

// A gateway's limits for each of its services. Zero means no limit.
#define MESH_GATEWAY_DEFAULTS_FIELDS(F)                                                                   \
  F(1, std::uint32_t, max_connections, "MaxConnections", "TCP connections", kOmitEmpty, kSince<4>)        \
  F(2, std::uint32_t, max_pending_requests, "MaxPendingRequests", "waiting for a connection", kOmitEmpty, \
    kSince<4>)                                                                                            \
  F(3, std::uint32_t, max_concurrent_requests, "MaxConcurrentRequests", "HTTP requests", kOmitEmpty,      \
    kSince<4>)                                                                                            \
  F(4, std::optional<PassiveHealthCheck>, passive_health_check, "PassiveHealthCheck", "", kOmitEmpty,     \
    kSince<4>)
struct GatewayDefaults {
  MESH_VERSIONED_MESSAGE(GatewayDefaults, MESH_GATEWAY_DEFAULTS_FIELDS)
};

}  // namespace mesh::model
