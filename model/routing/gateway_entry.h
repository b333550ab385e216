// The parts of Consul's entries for gateways (config_entry.h), which are named as the service whose hosts are the gateway:
//
//   api-gateway       listeners; an http-route or tcp-route names it as its parent and says where requests or connections go
//   ingress-gateway   listeners with their services, by host
//
// model/routing/gateway.h reads them. Plain values; any thread.
#pragma once

#include <string>

#include "base/schema/message.h"
#include "model/acme/entry.h"
#include "model/peering/export_entries.h"
#include "model/routing/client_limits.h"
#include "model/routing/header_changes.h"
#include "model/policy/intention.h"
#include "model/routing/mesh_entry.h"
#include "model/routing/filters/route_filters.h"
#include "model/routing/upstream_settings.h"
#include "model/service/service.h"

namespace mesh::model {

struct ConfigEntry;
struct ServiceRoute;

#define MESH_ENTRY_REFERENCE_FIELDS(F)                                                                       \
  F(1, std::string, kind, "Kind", "api-gateway, or the kind of a certificate", kOmitEmpty, kSince<2>)        \
  F(2, std::string, name, "Name", "", kShorthand, kSince<2>)                                                 \
  F(3, std::string, section_name, "SectionName", "the listener; empty: all that speak the route's protocol", kOmitEmpty | kConsulSecurity, kSince<2>)
struct EntryReference {
  MESH_VERSIONED_MESSAGE(EntryReference, MESH_ENTRY_REFERENCE_FIELDS)
};

#define MESH_GATEWAY_TLS_FIELDS(F)                                                                           \
  F(1, bool, enabled, "Enabled", "of an ingress-gateway: by the host's files, else by a certificate of the mesh's authority", kOmitEmpty | kConsulSecurity, kSince<2>) \
  F(2, ListOf<EntryReference>, certificates, "Certificates", "of an api-gateway: the server name selects among them", kOmitEmpty | kConsulSecurity, kSeveralCertificates) \
  F(3, EntryTlsVersion, min_version, "TLSMinVersion|MinVersion", "", kOmitEmpty | kConsulSecurity, kTlsRestriction) \
  F(4, EntryTlsVersion, max_version, "TLSMaxVersion|MaxVersion", "", kOmitEmpty, kTlsRestriction)            \
  F(5, ListOf<std::string>, cipher_suites, "CipherSuites", "allowed with TLS 1.2", kOmitEmpty | kConsulSecurity, kTlsRestriction) \
  F(6, std::optional<AcmeIssuer>, acme, "ACME", "of an api-gateway: obtains the certificate", kOmitEmpty, kSecuritySince<4>) \
  F(20, DirectionalTls, incoming, "Incoming", "mesh entry only", kOmitEmpty | kConsulSecurity, kWithLevel3)  \
  F(21, DirectionalTls, outgoing, "Outgoing", "mesh entry only", kOmitEmpty | kConsulSecurity, kWithLevel3)
struct GatewayTls {
  MESH_VERSIONED_MESSAGE(GatewayTls, MESH_GATEWAY_TLS_FIELDS)
};

#define MESH_INGRESS_SERVICE_FIELDS(F)                                                                       \
  F(1, std::string, name, "Name", "or * for all of the listener's protocol", kShorthand, kWildcardService)  \
  F(2, ListOf<std::string>, hosts, "Hosts", "names, or *.DOMAIN, or * for all; none: NAME.ingress.*", kOmitEmpty, kMixedCatchAllHost) \
  F(3, HeaderChanges, request_headers, "RequestHeaders", "", kOmitEmpty, kSince<2>)                          \
  F(4, HeaderChanges, response_headers, "ResponseHeaders", "", kOmitEmpty, kSince<2>)                        \
  F(10, std::uint32_t, max_connections, "MaxConnections", "overrides the gateway's Defaults, like the rest", kOmitEmpty, kLimitSince4) \
  F(11, std::uint32_t, max_pending_requests, "MaxPendingRequests", "", kOmitEmpty, kLimitSince4)             \
  F(12, std::uint32_t, max_concurrent_requests, "MaxConcurrentRequests", "", kOmitEmpty, kLimitSince4)       \
  F(13, std::optional<PassiveHealthCheck>, passive_health_check, "PassiveHealthCheck", "", kOmitEmpty, kLimitSince4)
struct IngressService {
  MESH_VERSIONED_MESSAGE(IngressService, MESH_INGRESS_SERVICE_FIELDS)
};

// Lets the owners of some services write the http-routes of a host name (model/acl/delegation.h).
#define MESH_HOST_DELEGATION_FIELDS(F)                                                                       \
  F(1, std::string, hostname, "Hostname", "a name, or *.DOMAIN", 0, kSince<5>)                               \
  F(2, std::string, service_prefix, "ServicePrefix", "of the routes' backends", 0, kSince<5>)                \
  F(3, ListOf<std::string>, providers, "Providers", "that the routes may use in Login and APIKey", kOmitEmpty, kSince<5>)
struct HostDelegation {
  MESH_VERSIONED_MESSAGE(HostDelegation, MESH_HOST_DELEGATION_FIELDS)
};

#define MESH_GATEWAY_LISTENER_FIELDS(F)                                                                      \
  F(1, std::string, name, "Name", "of an api-gateway: for routes", kOmitEmpty, kSince<2>)                    \
  F(2, std::string, hostname, "Hostname", "of an api-gateway: a name, or *.DOMAIN; empty: any", kOmitEmpty | kConsulSecurity, kSince<2>) \
  F(3, std::uint16_t, port, "Port", "", 0, kSince<2>)                                                        \
  F(4, Protocol, protocol, "Protocol", "http, http2 and grpc are one here", 0, kSince<2>)                    \
  F(5, GatewayTls, tls, "TLS", "ends here", kOmitEmpty | kConsulSecurity, kSince<2>)                         \
  F(6, ListOf<IngressService>, services, "Services", "of an ingress-gateway", kOmitEmpty, kSince<2>) \
  F(7, std::optional<ClientLimits>, client_limits, "ClientLimits", "for each client address", kOmitEmpty, kSecuritySince<4>) \
  F(8, ListOf<HostDelegation>, delegations, "Delegations", "of an api-gateway", kOmitEmpty, kSecuritySince<5>)
struct GatewayListener {
  MESH_VERSIONED_MESSAGE(GatewayListener, MESH_GATEWAY_LISTENER_FIELDS)
};

#define MESH_MATCH_KIND_VALUES(E) E(0, None, "") E(1, Exact, "exact") E(2, Prefix, "prefix") E(3, Regex, "regex") E(4, Present, "present") E(5, Suffix, "suffix")
MESH_ENUM(MatchKind, std::uint8_t, MESH_MATCH_KIND_VALUES)

// A test of the path, a header or a parameter of the query.
#define MESH_VALUE_MATCH_FIELDS(F)                                                                           \
  F(1, MatchKind, match, "Match", "", kOmitEmpty, kSince<2>)                                                 \
  F(2, std::string, name, "Name", "not of a path", kOmitEmpty, kSince<2>)                                    \
  F(3, std::string, value, "Value", "", kOmitEmpty | kConsulSecurity, kSince<2>)
struct ValueMatch {
  MESH_VERSIONED_MESSAGE(ValueMatch, MESH_VALUE_MATCH_FIELDS)
};

#define MESH_GATEWAY_MATCH_FIELDS(F)                                                                         \
  F(1, ValueMatch, path, "Path", "none: any", kOmitEmpty | kConsulSecurity, kSince<2>)                       \
  F(2, std::string, method, "Method", "empty: any", kOmitEmpty | kConsulSecurity, kSince<2>)                 \
  F(3, ListOf<ValueMatch>, headers, "Headers", "", kOmitEmpty | kConsulSecurity, kSince<2>)                  \
  F(4, ListOf<ValueMatch>, query, "Query", "", kOmitEmpty | kConsulSecurity, kSince<2>)
struct GatewayMatch {
  MESH_VERSIONED_MESSAGE(GatewayMatch, MESH_GATEWAY_MATCH_FIELDS)
};

#define MESH_URL_REWRITE_FIELDS(F)                                                                           \
  F(1, std::string, path, "Path", "for what the match of the path has taken", kOmitEmpty, kSince<2>)
struct UrlRewrite {
  MESH_VERSIONED_MESSAGE(UrlRewrite, MESH_URL_REWRITE_FIELDS)
};

// This and the next one: as in the destination of a route.
#define MESH_RETRY_FILTER_FIELDS(F)                                                                          \
  F(1, std::uint32_t, num_retries, "NumRetries", "", kOmitEmpty, kSince<2>)                                  \
  F(2, ListOf<std::string>, retry_on, "RetryOn", "", kOmitEmpty, kSince<2>)                                  \
  F(3, ListOf<std::uint32_t>, retry_on_status_codes, "RetryOnStatusCodes", "", kOmitEmpty, kSince<2>)        \
  F(4, bool, retry_on_connect_failure, "RetryOnConnectFailure", "", kOmitEmpty, kSince<2>)
struct RetryFilter {
  MESH_VERSIONED_MESSAGE(RetryFilter, MESH_RETRY_FILTER_FIELDS)
};

#define MESH_TIMEOUT_FILTER_FIELDS(F)                                                                        \
  F(1, Duration, request_timeout, "RequestTimeout", "", kOmitEmpty, kSince<2>)                               \
  F(2, Duration, idle_timeout, "IdleTimeout", "", kOmitEmpty, kSince<2>)
struct TimeoutFilter {
  MESH_VERSIONED_MESSAGE(TimeoutFilter, MESH_TIMEOUT_FILTER_FIELDS)
};

#define MESH_GATEWAY_FILTERS_FIELDS(F)                                                                       \
  F(1, ListOf<HeaderChanges>, headers, "Headers", "in order", kOmitEmpty, kSince<2>)                         \
  F(2, UrlRewrite, url_rewrite, "URLRewrite", "", kOmitEmpty, kSince<2>)                                     \
  F(3, RetryFilter, retry_filter, "RetryFilter", "", kOmitEmpty, kSince<2>)                                  \
  F(4, TimeoutFilter, timeout_filter, "TimeoutFilter", "", kOmitEmpty, kSince<2>)                            \
  F(5, std::optional<RequestRedirect>, request_redirect, "RequestRedirect", "instead of Services", kOmitEmpty, kSecuritySince<4>) \
  MESH_ROUTE_FILTER_FIELDS(F)
struct GatewayFilters {
  MESH_VERSIONED_MESSAGE(GatewayFilters, MESH_GATEWAY_FILTERS_FIELDS)
};

#define MESH_RESPONSE_FILTERS_FIELDS(F)                                                                      \
  F(1, ListOf<HeaderChanges>, headers, "Headers", "in order", kOmitEmpty, kSince<2>)
struct ResponseFilters {
  MESH_VERSIONED_MESSAGE(ResponseFilters, MESH_RESPONSE_FILTERS_FIELDS)
};

#define MESH_GATEWAY_BACKEND_FIELDS(F)                                                                       \
  F(1, std::string, name, "Name", "of the service", kShorthand, kSince<2>)                                   \
  F(2, std::uint32_t, weight, "Weight", "against those of the others; 0: 1", kOmitEmpty, kSince<2>)          \
  F(3, GatewayFilters, filters, "Filters", "headers after those of the rule, all else instead of what that says", kOmitEmpty | kConsulSecurity, kSince<2>) \
  F(4, ResponseFilters, response_filters, "ResponseFilters", "", kOmitEmpty, kSince<2>)                      \
  F(20, std::string, ca_file, "CAFile", "terminating-gateway only, like the rest: enables TLS", kOmitEmpty | kConsulSecurity, kWithLevel3) \
  F(21, std::string, cert_file, "CertFile", "client certificate", kOmitEmpty, kWithLevel3)                   \
  F(22, std::string, key_file, "KeyFile", "client key", kOmitEmpty, kWithLevel3)                             \
  F(23, std::string, sni, "SNI", "server name; default: the instance's address", kOmitEmpty | kConsulSecurity, kWithLevel3) \
  F(24, bool, keep_host, "DisableAutoHostRewrite", "forward the caller's Host header", kOmitEmpty, kWithLevel3) \
  F(40, ListOf<ServiceConsumer>, consumers, "Consumers", "exported-services only", kOmitEmpty, kWithLevel3)
struct GatewayBackend {
  MESH_VERSIONED_MESSAGE(GatewayBackend, MESH_GATEWAY_BACKEND_FIELDS)
};

#define MESH_GATEWAY_RULE_FIELDS(F)                                                                          \
  F(1, ListOf<GatewayMatch>, matches, "Matches", "one of them holds; none: every request", kOmitEmpty | kConsulSecurity, kSince<2>) \
  F(2, GatewayFilters, filters, "Filters", "", kOmitEmpty | kConsulSecurity, kSince<2>)                      \
  F(3, ResponseFilters, response_filters, "ResponseFilters", "", kOmitEmpty, kSince<2>)                      \
  F(4, ListOf<GatewayBackend>, services, "Services", "", 0, kSince<2>)
struct GatewayRule {
  MESH_VERSIONED_MESSAGE(GatewayRule, MESH_GATEWAY_RULE_FIELDS)
};

inline constexpr std::size_t kGatewayListenersMax = 64;
inline constexpr std::size_t kGatewayServicesMax = 64;  // of a listener, or of a rule
inline constexpr std::size_t kLinkedServicesMax = 1024;  // per terminating gateway
inline constexpr std::size_t kCertificateNameMax = 128;  // gateways use it as a file name
inline constexpr std::size_t kListenerCertificatesMax = 64;
inline constexpr std::size_t kListenerDelegationsMax = 256;
inline constexpr std::size_t kCipherSuitesMax = 64;
inline constexpr std::size_t kGatewayParentsMax = 16;
inline constexpr std::size_t kGatewayMatchesMax = 16;   // of a rule
inline constexpr std::size_t kGatewayFiltersMax = 16;   // of headers, each way
inline constexpr std::size_t kGatewayTlsHostsMax = 24;  // of an ingress-gateway: all stand in one certificate

void listener_faults(const ConfigEntry& entry, Faults& faults);
void gateway_route_faults(const ConfigEntry& entry, Faults& faults);
void terminating_gateway_faults(const ConfigEntry& entry, Faults& faults);
void inline_certificate_faults(const ConfigEntry& entry, Faults& faults);

// The rule's matches; one for every request if it has none.
[[nodiscard]] ListOf<GatewayMatch> matches_of(const GatewayRule& rule);
// What a service-router would say to the same effect, but for headers.
[[nodiscard]] ServiceRoute route_of(const GatewayRule& rule, const GatewayMatch& match, const GatewayBackend& backend);
// Of an ingress-gateway: whether this listener ends TLS; whether one does.
[[nodiscard]] bool enables_tls(const ConfigEntry& gateway, const GatewayListener& listener);
[[nodiscard]] bool enables_tls(const ConfigEntry& gateway);
// The TLS versions and cipher suites of a listener: its own, or else those of the gateway.
[[nodiscard]] DirectionalTls tls_parameters(const ConfigEntry& gateway, const GatewayListener& listener);
[[nodiscard]] bool has_wildcard(const GatewayListener& listener);  // the service *
// Its Hosts, or the one that it has without.
[[nodiscard]] ListOf<std::string> hosts_of(const IngressService& service);
// The names of an ingress-gateway's listeners with TLS that a certificate can have, folded and sorted.
[[nodiscard]] std::vector<std::string> tls_hosts_of(const ConfigEntry& gateway);

}  // namespace mesh::model
