// What a listener accepts from each client address. Plain values; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/schema/message.h"

namespace mesh::model {

class Faults;

inline constexpr std::uint32_t kClientLimitMax = 1'000'000;

#define MESH_CLIENT_LIMITS_FIELDS(F)                                                                         \
  F(1, std::uint32_t, max_connections, "MaxConnections", "open connections; 0: no limit",                    \
    kOmitEmpty | kSecurity, kSince<4>)                                                                       \
  F(2, std::uint32_t, connections_per_second, "ConnectionsPerSecond", "0: no limit", kOmitEmpty | kSecurity, \
    kSince<4>)                                                                                               \
  F(3, std::uint32_t, connections_max_burst, "ConnectionsMaxBurst", "0: ConnectionsPerSecond", kOmitEmpty,   \
    kSince<4>)                                                                                               \
  F(4, std::uint32_t, requests_per_second, "RequestsPerSecond", "0: no limit", kOmitEmpty | kSecurity,       \
    kSince<4>)                                                                                               \
  F(5, std::uint32_t, requests_max_burst, "RequestsMaxBurst", "0: RequestsPerSecond", kOmitEmpty, kSince<4>)
struct ClientLimits {
  MESH_VERSIONED_MESSAGE(ClientLimits, MESH_CLIENT_LIMITS_FIELDS)
};

// `field` is the path of the limits, for messages.
void client_limits_faults(std::string_view field, const ClientLimits& limits, Faults& faults);
// "100 connections, 10 requests per second (burst 20)". Empty without a limit.
[[nodiscard]] std::string describe(const ClientLimits& limits);

}  // namespace mesh::model
