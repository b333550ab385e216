// The filter settings that a service-router's destination and a gateway's rule have in common. Plain values;
// any thread.
#pragma once

#include <optional>
#include <string>

#include "base/schema/message.h"
#include "model/openapi/entry.h"
#include "model/policy/browser_login.h"
#include "model/policy/consumer_limits.h"
#include "model/routing/filters/compression.h"
#include "model/routing/filters/cors.h"

namespace mesh::model {

#define MESH_REQUEST_REDIRECT_FIELDS(F)                                                                      \
  F(1, std::uint32_t, status_code, "StatusCode", "301, 302, 303, 307 or 308; 0: 302", kOmitEmpty, kSince<2>) \
  F(2, std::string, scheme, "Scheme", "http or https; empty: the one that was asked by", kOmitEmpty,         \
    kSince<2>)                                                                                               \
  F(3, std::string, host, "Host", "with its port if need be; empty: the one that was asked", kOmitEmpty,     \
    kSince<2>)                                                                                               \
  F(4, std::string, path, "Path", "instead of the whole path; the query stays", kOmitEmpty, kSince<2>)       \
  F(5, std::string, prefix_rewrite, "PrefixRewrite", "for what PathPrefix or PathExact has matched",         \
    kOmitEmpty, kSince<2>)                                                                                   \
  F(6, std::uint16_t, port, "Port", "only in compiled HTTPS redirects; 0: the scheme's", kHidden,            \
    kSecuritySince<4>)
struct RequestRedirect {
  MESH_VERSIONED_MESSAGE(RequestRedirect, MESH_REQUEST_REDIRECT_FIELDS)
};

// Rows of RouteDestination and GatewayFilters.
#define MESH_ROUTE_FILTER_FIELDS(F)                                                                \
  F(30, std::optional<CorsPolicy>, cors, "CORS", "", kOmitEmpty, kSecuritySince<4>)                \
  F(31, std::optional<Compression>, compression, "Compression", "", kOmitEmpty, kLimitSince4)      \
  F(32, std::uint64_t, max_request_bytes, "MaxRequestBytes", "limit on the request body; 0: none", \
    kOmitEmpty, kSecuritySince<4>)                                                                 \
  F(33, std::optional<RouteContract>, openapi, "OpenAPI", "validates requests", kOmitEmpty,        \
    kSecuritySince<4>)                                                                             \
  F(34, std::optional<RouteLogin>, login, "Login", "gateways only", kOmitEmpty, kSecuritySince<4>) \
  F(35, std::optional<RouteApiKey>, api_key, "APIKey", "gateways only", kOmitEmpty, kSecuritySince<4>)

// Copies the settings that `from` has, and leaves the others as they are.
template <class From, class To>
void copy_route_filters(const From& from, To& to) {
#define MESH_COPY_IF_SET(number, type, name, ...) \
  if (from.name != type{}) to.name = from.name;
  MESH_ROUTE_FILTER_FIELDS(MESH_COPY_IF_SET)
#undef MESH_COPY_IF_SET
}

template <class Settings>
[[nodiscard]] bool has_route_filters(const Settings& settings) {
#define MESH_IS_SET(number, type, name, ...) settings.name != type{} ||
  return MESH_ROUTE_FILTER_FIELDS(MESH_IS_SET) false;
#undef MESH_IS_SET
}

// Whether its size limit or contract can reject a request. Also for service-defaults.
template <class Settings>
[[nodiscard]] bool restricts_requests(const Settings& settings) {
  return settings.max_request_bytes != 0 ||
         (settings.openapi && settings.openapi->mode == ContractMode::Enforce);
}

}  // namespace mesh::model
