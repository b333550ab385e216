// The limits that an instance's host applies to calls to that instance. Pure; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/time.h"

namespace mesh::model {

class Catalog;
struct SidecarConfig;

// Zero means no limit, or the proxy's own.
struct InboundLimits {
  std::uint32_t connections_max = 0;
  std::uint32_t headers_kib_max = 0;
  Duration connect_timeout{};
  Duration request_timeout{};  // from the end of the request to the end of the response
  Duration idle_timeout{};

  friend bool operator==(const InboundLimits&, const InboundLimits&) = default;
};

// Each limit comes from the sidecar, or else from the service's service-defaults, or else from
// proxy-defaults.
[[nodiscard]] InboundLimits inbound_limits(const Catalog& catalog, std::string_view service,
                                           const SidecarConfig& sidecar);

// For `explain`.
[[nodiscard]] std::string describe(const InboundLimits& limits);

}  // namespace mesh::model
