// API keys at a gateway, and the limits of their consumers. Plain values; any thread.
#pragma once

#include <optional>
#include <string>

#include "base/schema/message.h"

namespace mesh::model {

class Faults;

// Zero means no limit.
#define MESH_CONSUMER_LIMITS_FIELDS(F)                                                                       \
  F(1, std::uint32_t, requests_per_second, "RequestsPerSecond", "", kOmitEmpty | kSecurity, kSince<4>)       \
  F(2, std::uint32_t, requests_max_burst, "RequestsMaxBurst", "0: RequestsPerSecond", kOmitEmpty, kSince<4>) \
  F(3, std::uint64_t, daily_quota, "DailyQuota", "requests per UTC day", kOmitEmpty | kSecurity, kSince<4>)  \
  F(4, std::uint64_t, monthly_quota, "MonthlyQuota", "requests per UTC month", kOmitEmpty | kSecurity,       \
    kSince<4>)                                                                                               \
  F(5, std::uint64_t, allowance, "Allowance", "unrecorded requests per gateway host; 0: 1% of the quota",    \
    kOmitEmpty, kSince<4>)
struct ConsumerLimits {
  MESH_VERSIONED_MESSAGE(ConsumerLimits, MESH_CONSUMER_LIMITS_FIELDS)
  [[nodiscard]] bool has_quota() const { return daily_quota != 0 || monthly_quota != 0; }
};

#define MESH_ROUTE_API_KEY_FIELDS(F)                                                              \
  F(1, std::string, provider, "Provider", "a jwt-provider with Consumers", kShorthand, kSince<4>) \
  F(2, bool, strip_key, "StripKey", "removes the key before forwarding", kOmitEmpty | kSecurity, kSince<4>)
struct RouteApiKey {
  MESH_VERSIONED_MESSAGE(RouteApiKey, MESH_ROUTE_API_KEY_FIELDS)
};

inline constexpr std::uint64_t kQuotaMax = 1'000'000'000'000;
inline constexpr std::uint32_t kConsumerRateMax = 1'000'000;

// How many requests a gateway host may admit that the servers have not recorded. REQUIRES has_quota().
[[nodiscard]] std::uint64_t allowance_of(const ConsumerLimits& limits);
// "10/s, 1000/day", or empty.
[[nodiscard]] std::string describe(const ConsumerLimits& limits);

void consumer_limits_faults(std::string_view consumer, const ConsumerLimits& limits, Faults& faults);
void api_key_faults(std::string_view at, const std::optional<RouteApiKey>& api_key, Faults& faults);

}  // namespace mesh::model
