// Who decides on the HTTP requests to a service beside intentions: a program that is asked about each of them (external authorization).
// JSON is Consul's: service-defaults have it in EnvoyExtensions, as builtin/ext-authz with an HttpService. Plain values; any thread.
//
// Glossary: authorizer = the program that is asked.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/schema/message.h"

namespace mesh::model {

class Faults;
struct ConfigEntry;

// Names of headers; exactly one of exact .. contains is set.
#define MESH_HEADER_NAME_MATCH_FIELDS(F)                                                                     \
  F(1, std::string, exact, "Exact", "", kOmitEmpty, kSince<2>)                                               \
  F(2, std::string, prefix, "Prefix", "", kOmitEmpty, kSince<2>)                                             \
  F(3, std::string, suffix, "Suffix", "", kOmitEmpty, kSince<2>)                                             \
  F(4, std::string, contains, "Contains", "", kOmitEmpty, kSince<2>)                                         \
  F(5, bool, ignore_case, "IgnoreCase", "no effect: names of headers are compared without case", kOmitEmpty, kSince<2>)
struct HeaderNameMatch {
  MESH_VERSIONED_MESSAGE(HeaderNameMatch, MESH_HEADER_NAME_MATCH_FIELDS)
};

#define MESH_HEADER_VALUE_FIELDS(F)                                                                          \
  F(1, std::string, key, "Key", "the header's name", 0, kSince<2>)                                           \
  F(2, std::string, value, "Value", "", 0, kSince<2>)
struct HeaderValue {
  MESH_VERSIONED_MESSAGE(HeaderValue, MESH_HEADER_VALUE_FIELDS)
};

#define MESH_AUTHORIZATION_REQUEST_FIELDS(F)                                                                 \
  F(1, ListOf<HeaderNameMatch>, allowed_headers, "AllowedHeaders", "of the request, that the authorizer gets beside Host and Authorization", kOmitEmpty, kSince<2>) \
  F(2, ListOf<HeaderValue>, headers_to_add, "HeadersToAdd", "in place of what is there", kOmitEmpty, kSince<2>)
struct AuthorizationRequest {
  MESH_VERSIONED_MESSAGE(AuthorizationRequest, MESH_AUTHORIZATION_REQUEST_FIELDS)
};

// Headers of the authorizer's answer.
#define MESH_AUTHORIZATION_RESPONSE_FIELDS(F)                                                                \
  F(1, ListOf<HeaderNameMatch>, allowed_upstream_headers, "AllowedUpstreamHeaders", "that the program gets, from nobody else", kOmitEmpty, kSince<2>) \
  F(2, ListOf<HeaderNameMatch>, allowed_upstream_headers_to_append, "AllowedUpstreamHeadersToAppend", "that the program gets beside those of the request", kOmitEmpty, kSince<2>) \
  F(3, ListOf<HeaderNameMatch>, allowed_client_headers, "AllowedClientHeaders", "that the client gets when it is refused, beside WWW-Authenticate and Location; none: all", kOmitEmpty, kSince<2>)
struct AuthorizationResponse {
  MESH_VERSIONED_MESSAGE(AuthorizationResponse, MESH_AUTHORIZATION_RESPONSE_FIELDS)
};

#define MESH_AUTHORIZER_SERVICE_FIELDS(F) F(1, std::string, name, "Name", "", 0, kSince<2>)
struct AuthorizerService {
  MESH_VERSIONED_MESSAGE(AuthorizerService, MESH_AUTHORIZER_SERVICE_FIELDS)
};

// Either a service or a URI.
#define MESH_AUTHORIZER_TARGET_FIELDS(F)                                                                     \
  F(1, AuthorizerService, service, "Service", "of the mesh", kOmitEmpty, kSince<2>)                          \
  F(2, std::string, uri, "URI", "localhost:PORT or 127.0.0.1:PORT, on each host of the service", kOmitEmpty, kSince<2>) \
  F(3, Duration, timeout, "Timeout", "for the whole answer; 0: 1s", kOmitEmpty, kSince<2>)
struct AuthorizerTarget {
  MESH_VERSIONED_MESSAGE(AuthorizerTarget, MESH_AUTHORIZER_TARGET_FIELDS)
};

#define MESH_HTTP_AUTHORIZER_FIELDS(F)                                                                       \
  F(1, AuthorizerTarget, target, "Target", "", 0, kSince<2>)                                                 \
  F(2, std::string, path_prefix, "PathPrefix", "before the path of the request", kOmitEmpty, kSince<2>)      \
  F(3, AuthorizationRequest, authorization_request, "AuthorizationRequest", "", kOmitEmpty, kSince<2>)       \
  F(4, AuthorizationResponse, authorization_response, "AuthorizationResponse", "", kOmitEmpty, kSince<2>)
struct HttpAuthorizer {
  MESH_VERSIONED_MESSAGE(HttpAuthorizer, MESH_HTTP_AUTHORIZER_FIELDS)
};

#define MESH_EXT_AUTHZ_FIELDS(F)                                                                             \
  F(1, std::optional<HttpAuthorizer>, http_service, "HttpService", "", 0, kSince<2>)                         \
  F(2, std::uint32_t, status_on_error, "StatusOnError", "of requests that are refused since the authorizer does not answer; 0: 403", kOmitEmpty, kSince<2>) \
  F(3, bool, failure_mode_allow, "FailureModeAllow", "while it does not answer requests pass", kOmitEmpty, kSince<2>)
struct ExtAuthz {
  MESH_VERSIONED_MESSAGE(ExtAuthz, MESH_EXT_AUTHZ_FIELDS)
};

#define MESH_EXT_AUTHZ_ARGUMENTS_FIELDS(F)                                                                   \
  F(1, std::string, proxy_type, "ProxyType", "connect-proxy", kOmitEmpty, kSince<2>)                         \
  F(2, std::string, listener_type, "ListenerType", "inbound", kOmitEmpty, kSince<2>)                         \
  F(3, ExtAuthz, config, "Config", "", 0, kSince<2>)
struct ExtAuthzArguments {
  MESH_VERSIONED_MESSAGE(ExtAuthzArguments, MESH_EXT_AUTHZ_ARGUMENTS_FIELDS)
};

#define MESH_ENVOY_EXTENSION_FIELDS(F)                                                                       \
  F(1, std::string, name, "Name", "builtin/ext-authz", 0, kSince<2>)                                         \
  F(2, bool, required, "Required", "no effect: see FailureModeAllow", kOmitEmpty, kSince<2>)                 \
  F(3, ExtAuthzArguments, arguments, "Arguments", "", kOmitEmpty, kSince<2>)
struct EnvoyExtension {
  MESH_VERSIONED_MESSAGE(EnvoyExtension, MESH_ENVOY_EXTENSION_FIELDS)
};

inline constexpr std::string_view kExtAuthzName = "builtin/ext-authz";
inline constexpr std::size_t kAuthorizerHeadersMax = 64;  // of each list
inline constexpr Duration kAuthorizerTimeDefault = seconds(1);
inline constexpr Duration kAuthorizerTimeMax = minutes(1);

// All that is wrong with the entry's EnvoyExtensions.
void ext_authz_faults(const ConfigEntry& entry, Faults& faults);

// Who decides on requests to the service of this service-defaults entry; null: intentions alone.
[[nodiscard]] const ExtAuthz* ext_authz_of(const ConfigEntry& entry);

// The port of a URI: on this host. Error Invalid.
[[nodiscard]] Result<std::uint16_t> authorizer_port(std::string_view uri);

// "authz", "127.0.0.1:9000": for people.
[[nodiscard]] std::string describe(const AuthorizerTarget& target);

// Whether one of them means this header. '_' is as good as '-': programs that get headers as variables cannot tell them apart.
[[nodiscard]] bool names_header(const ListOf<HeaderNameMatch>& matches, std::string_view header);

}  // namespace mesh::model
