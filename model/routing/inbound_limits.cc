#include "model/routing/inbound_limits.h"

#include <fmt/ranges.h>

#include <optional>
#include <utility>
#include <vector>

#include "base/text/time_text.h"
#include "model/catalog/catalog.h"
#include "model/routing/config_entry.h"

namespace mesh::model {
namespace {

constexpr std::uint32_t kParsedHeadersKibMax = 96;  // the HTTP parser enforces this

// As in Consul, zero in service-defaults is the same as no value.
std::uint32_t first_limit(std::optional<std::uint32_t> sidecar, std::uint32_t service,
                          std::optional<std::uint32_t> global) {
  return sidecar.value_or(service != 0 ? service : global.value_or(0));
}

}  // namespace

InboundLimits inbound_limits(const Catalog& catalog, std::string_view service, const SidecarConfig& sidecar) {
  static const ConfigEntry absent;
  const auto entry = [&catalog](ConfigKind kind, std::string_view name) {
    const ConfigEntry* found = catalog.config_entry(kind, name);
    return found != nullptr ? found : &absent;
  };
  const ConfigEntry& own = *entry(ConfigKind::ServiceDefaults, service);
  const ProxyConfig& global = entry(ConfigKind::ProxyDefaults, kProxyDefaultsName)->config;
  const std::uint32_t headers_kib =
      first_limit(sidecar.max_request_headers_kb, own.max_request_headers_kb, global.max_request_headers_kb);
  return {
      .connections_max = first_limit(sidecar.max_inbound_connections, own.max_inbound_connections,
                                     global.max_inbound_connections),
      .headers_kib_max = headers_kib < kParsedHeadersKibMax ? headers_kib : 0,
      .connect_timeout = milliseconds(first_limit(
          sidecar.local_connect_timeout_ms, own.local_connect_timeout_ms, global.local_connect_timeout_ms)),
      .request_timeout = milliseconds(first_limit(
          sidecar.local_request_timeout_ms, own.local_request_timeout_ms, global.local_request_timeout_ms)),
      .idle_timeout =
          milliseconds(first_limit(sidecar.local_idle_timeout_ms, 0, global.local_idle_timeout_ms))};
}

std::string describe(const InboundLimits& limits) {
  std::vector<std::string> parts;
  if (limits.connections_max != 0)
    parts.push_back(
        fmt::format("at most {} connections, then callers try another instance (CONNECTION_LIMIT)",
                    limits.connections_max));
  if (limits.headers_kib_max != 0)
    parts.push_back(fmt::format("request headers up to {} KiB", limits.headers_kib_max));
  for (const auto& [timeout, name] :
       {std::pair(limits.connect_timeout, "connect"), std::pair(limits.request_timeout, "request"),
        std::pair(limits.idle_timeout, "idle")})
    if (timeout != Duration{}) parts.push_back(fmt::format("{} {} timeout", format_duration(timeout), name));
  return fmt::to_string(fmt::join(parts, "; "));
}

}  // namespace mesh::model
