// Configuration entries: where requests to a service go, the same on every host. JSON is Consul's. An entry is of one kind and
// has the fields of that kind alone:
//
//   service-defaults   what a service speaks where its own definition does not say; how many requests it takes; how much it
//                      may ask of others at a time; who decides on requests to it beside intentions (model/policy/ext_authz.h)
//   service-router     which requests go to another service or subset, and how they are changed; the first route that matches
//   service-splitter   shares of the requests that no route sends to a subset
//   service-resolver   subsets of its instances; another service instead of it, always (redirect) or while it has no healthy instance
//
//   proxy-defaults     no service, but "global": what one speaks where neither its definition nor its service-defaults say
//   jwt-provider       no service: who signs the tokens that intentions may ask for, or who has an API key (model/policy/jwt_provider.h)
//   api-gateway, http-route, tcp-route, ingress-gateway   where clients from outside get in, and to whom (model/routing/gateway_entry.h)
//   inline-certificate    a certificate for api-gateway listeners (model/routing/gateway_secrets.h)
//   acme-certificate      the same, obtained by the leader; users can neither read nor write it (model/acme/entry.h)
//   terminating-gateway   routes to instances without an agent (model/routing/terminating_gateway.h)
//   mesh                  settings for all services (model/routing/mesh_entry.h)
//   exported-services, sameness-group   what peers may use, and named lists of peers (model/peering/exports.h)
//
// The first four are applied in this order; connections that are no HTTP know the resolver only. model/routing/route_chain.h reads them.
// Plain values; any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/schema/message.h"
#include "base/result.h"
#include "model/catalog/tables.h"
#include "model/releases.h"
#include "model/routing/canary.h"
#include "model/policy/ext_authz.h"
#include "model/routing/gateway_entry.h"
#include "model/routing/header_changes.h"
#include "model/policy/intention.h"
#include "model/row.h"
#include "model/service/service.h"

namespace mesh::model {

// Traits of a kind; combine with |.
inline constexpr std::uint8_t kPerService = 1;  // named after a service, whose ACL rules apply; otherwise the mesh rules do
inline constexpr std::uint8_t kImportable = 2;  // peers import it with the service
inline constexpr std::uint8_t kDirectsKeys = 4;  // decides which hosts receive or use a private key

// A row is (number, enumerator, name, feature, traits, validation).
#define MESH_CONFIG_KIND_VALUES(E)                                                                           \
  E(0, None, "", kSince<2>, 0, nullptr)                                                                      \
  E(1, ServiceDefaults, "service-defaults", kSince<2>, kPerService | kImportable, service_defaults_faults)   \
  E(2, ServiceResolver, "service-resolver", kSince<2>, kPerService | kImportable, resolver_faults)           \
  E(3, ServiceSplitter, "service-splitter", kSince<2>, kPerService, splitter_faults)                         \
  E(4, ServiceRouter, "service-router", kSince<2>, kPerService, nullptr)                                     \
  E(5, JwtProvider, "jwt-provider", kSince<2>, 0, jwt_provider_faults)                                       \
  E(6, IngressGateway, "ingress-gateway", kSince<2>, 0, listener_faults)                                     \
  E(7, ApiGateway, "api-gateway", kSince<2>, 0, listener_faults)                                             \
  E(8, HttpRoute, "http-route", kSince<2>, 0, gateway_route_faults)                                          \
  E(9, TcpRoute, "tcp-route", kSince<2>, 0, gateway_route_faults)                                            \
  E(10, ProxyDefaults, "proxy-defaults", kSince<2>, 0, nullptr)                                              \
  E(11, TerminatingGateway, "terminating-gateway", kEnforcedKind, kDirectsKeys, terminating_gateway_faults)  \
  E(12, Mesh, "mesh", kEnforcedKind, 0, mesh_entry_faults)                                                   \
  E(13, InlineCertificate, "inline-certificate", kEnforcedKind, kDirectsKeys, inline_certificate_faults)     \
  E(14, ExportedServices, "exported-services", kSince<3>, 0, exported_services_faults)                       \
  E(15, SamenessGroup, "sameness-group", kSince<3>, 0, sameness_group_faults)                                \
  E(16, OpenApi, "openapi", kSecuritySince<4>, 0, openapi_faults)                                            \
  E(17, AcmeCertificate, "acme-certificate", kSecuritySince<4>, kDirectsKeys, acme_certificate_faults)
MESH_ENUM(ConfigKind, std::uint8_t, MESH_CONFIG_KIND_VALUES)

[[nodiscard]] const Feature& feature_of(ConfigKind kind);
[[nodiscard]] bool has_trait(ConfigKind kind, std::uint8_t trait);

// The kinds that accept a field. An error names the first. The fields of an embedded message may override them.
template <class... Kinds>
consteval FieldOwners only_in(Kinds... kinds) { return {static_cast<std::uint8_t>(kinds)...}; }

// Failures on purpose, to see what callers make of them. A percentage is of the route's requests; none: all.
#define MESH_FAULT_DELAY_FIELDS(F)                                                                           \
  F(1, Duration, fixed_delay, "FixedDelay", "before an instance is asked", 0, kSince<2>)                     \
  F(2, std::optional<double>, percentage, "Percentage", "", kOmitEmpty, kSince<2>)
struct FaultDelay {
  MESH_VERSIONED_MESSAGE(FaultDelay, MESH_FAULT_DELAY_FIELDS)
};

#define MESH_FAULT_ABORT_FIELDS(F)                                                                           \
  F(1, std::uint32_t, http_status, "HTTPStatus", "of the answer, for which no instance is asked; 0: 503", kOmitEmpty, kSince<2>) \
  F(2, std::uint32_t, grpc_status, "GRPCStatus", "likewise, of gRPC calls; 0: 14", kOmitEmpty, kSince<2>)    \
  F(3, std::optional<double>, percentage, "Percentage", "", kOmitEmpty, kSince<2>)
struct FaultAbort {
  MESH_VERSIONED_MESSAGE(FaultAbort, MESH_FAULT_ABORT_FIELDS)
};

#define MESH_FAULT_RATE_FIELDS(F)                                                                            \
  F(1, std::uint32_t, bytes_per_second, "BytesPerSecond", "of the answer's body", 0, kSince<2>)              \
  F(2, std::optional<double>, percentage, "Percentage", "", kOmitEmpty, kSince<2>)
struct FaultRate {
  MESH_VERSIONED_MESSAGE(FaultRate, MESH_FAULT_RATE_FIELDS)
};

#define MESH_ROUTE_FAULT_FIELDS(F)                                                                           \
  F(1, std::optional<FaultDelay>, delay, "Delay", "", kOmitEmpty, kSince<2>)                                 \
  F(2, std::optional<FaultAbort>, abort, "Abort", "", kOmitEmpty, kSince<2>)                                 \
  F(3, std::optional<FaultRate>, response_rate_limit, "ResponseRateLimit", "", kOmitEmpty, kSince<2>)
struct RouteFault {
  MESH_VERSIONED_MESSAGE(RouteFault, MESH_ROUTE_FAULT_FIELDS)
};

// The request goes there, too, and the answer is thrown away.
#define MESH_REQUEST_MIRROR_FIELDS(F)                                                                        \
  F(1, std::string, service, "Service", "empty: the one that the route leads to", kOmitEmpty, kSince<2>)     \
  F(2, std::string, service_subset, "ServiceSubset", "", kOmitEmpty, kSince<2>)                              \
  F(3, std::optional<double>, percentage, "Percentage", "of the route's requests; none: all", kOmitEmpty, kSince<2>)
struct RequestMirror {
  MESH_VERSIONED_MESSAGE(RequestMirror, MESH_REQUEST_MIRROR_FIELDS)
};

// Answers of the route itself: no instance is asked.
#define MESH_DIRECT_RESPONSE_FIELDS(F)                                                                       \
  F(1, std::uint32_t, status, "Status", "", kOmitEmpty | kSecurity, kSince<2>)                               \
  F(2, std::string, body, "Body", "plain text, unless ResponseHeaders say otherwise", kOmitEmpty, kSince<2>)
struct DirectResponse {
  MESH_VERSIONED_MESSAGE(DirectResponse, MESH_DIRECT_RESPONSE_FIELDS)
};

// Empty names: the service that was asked for, and its default subset. Consul does not have 11 to 16.
#define MESH_ROUTE_DESTINATION_FIELDS(F)                                                                     \
  F(1, std::string, service, "Service", "", kOmitEmpty, kSince<2>)                                           \
  F(2, std::string, service_subset, "ServiceSubset", "past its splitter", kOmitEmpty, kSince<2>)             \
  F(3, std::string, prefix_rewrite, "PrefixRewrite", "for what PathPrefix or PathExact has matched", kOmitEmpty, kSince<2>) \
  F(4, Duration, request_timeout, "RequestTimeout", "as http.timeout of a service; 0: as that says", kOmitEmpty, kSince<2>) \
  F(5, std::uint32_t, num_retries, "NumRetries", "as http.retries of a service; 0: as that says, or 1 with a condition", kOmitEmpty, kSince<2>) \
  F(6, bool, retry_on_connect_failure, "RetryOnConnectFailure", "always so", kOmitEmpty, kSince<2>)          \
  F(7, ListOf<std::uint32_t>, retry_on_status_codes, "RetryOnStatusCodes", "", kOmitEmpty, kSince<2>)        \
  F(8, ListOf<std::string>, retry_on, "RetryOn", "Envoy's names of failures", kOmitEmpty, kSince<2>)         \
  F(9, HeaderChanges, request_headers, "RequestHeaders", "", kOmitEmpty, kSince<2>)                          \
  F(10, HeaderChanges, response_headers, "ResponseHeaders", "", kOmitEmpty, kSince<2>)                       \
  F(11, RouteFault, fault, "Fault", "", kOmitEmpty, kSince<2>)                                               \
  F(12, RequestMirror, request_mirror, "RequestMirror", "", kOmitEmpty, kSince<2>)                           \
  F(13, RequestRedirect, request_redirect, "RequestRedirect", "", kOmitEmpty | kSecurity, kSince<2>)         \
  F(14, DirectResponse, direct_response, "DirectResponse", "", kOmitEmpty | kSecurity, kSince<2>)            \
  F(15, Hedge, hedge, "Hedge", "as http.hedge of a service; none: as that says", kOmitEmpty, kSince<2>)      \
  F(16, Priority, priority, "Priority", "under the caller's limit of requests: low, normal, high", kOmitEmpty, kSince<2>) \
  F(17, Duration, idle_timeout, "IdleTimeout", "as http.idle_timeout of a service; 0: as that says", kOmitEmpty, kSince<2>) \
  MESH_ROUTE_FILTER_FIELDS(F)
struct RouteDestination {
  MESH_VERSIONED_MESSAGE(RouteDestination, MESH_ROUTE_DESTINATION_FIELDS)
};

#define MESH_ROUTE_MATCH_FIELDS(F)                                                                           \
  F(1, HttpMatch, http, "HTTP", "", kOmitEmpty | kConsulSecurity, kSince<2>)                                 \
  F(2, ListOf<std::string>, sources, "Sources", "who calls: services, or node/NAME; none: anybody. Not Consul's", kOmitEmpty | kSecurity, kSince<2>) \
  F(3, ListOf<std::string>, hosts, "Hosts", "that the request asks for: names, or *.DOMAIN; none: any. Not Consul's", kOmitEmpty | kSecurity, kSince<2>)
struct RouteMatch {
  MESH_VERSIONED_MESSAGE(RouteMatch, MESH_ROUTE_MATCH_FIELDS)
};

#define MESH_SERVICE_ROUTE_FIELDS(F)                                                                         \
  F(1, RouteMatch, match, "Match", "none: every request", kOmitEmpty | kConsulSecurity, kSince<2>)           \
  F(2, RouteDestination, destination, "Destination", "", kOmitEmpty | kConsulSecurity, kSince<2>)
struct ServiceRoute {
  MESH_VERSIONED_MESSAGE(ServiceRoute, MESH_SERVICE_ROUTE_FIELDS)
};

#define MESH_SERVICE_SPLIT_FIELDS(F)                                                                         \
  F(1, double, weight, "Weight", "percent of the requests; all are 100", 0, kSince<2>)                       \
  F(2, std::string, service, "Service", "empty: this one", kOmitEmpty, kSince<2>)                            \
  F(3, std::string, service_subset, "ServiceSubset", "empty: its default one", kOmitEmpty, kSince<2>)        \
  F(4, HeaderChanges, request_headers, "RequestHeaders", "", kOmitEmpty, kSince<2>)                          \
  F(5, HeaderChanges, response_headers, "ResponseHeaders", "", kOmitEmpty, kSince<2>)
struct ServiceSplit {
  MESH_VERSIONED_MESSAGE(ServiceSplit, MESH_SERVICE_SPLIT_FIELDS)
};

#define MESH_SERVICE_SUBSET_FIELDS(F)                                                                        \
  F(1, std::string, filter, "Filter", "expression over an instance (base/text/filter.h); empty: all", kOmitEmpty | kShorthand, kSince<2>) \
  F(2, bool, only_passing, "OnlyPassing", "without those that warn", kOmitEmpty, kSince<2>)
struct ServiceSubset {
  MESH_VERSIONED_MESSAGE(ServiceSubset, MESH_SERVICE_SUBSET_FIELDS)
};

#define MESH_SERVICE_TARGET_FIELDS(F)                                                                        \
  F(1, std::string, service, "Service", "empty: this one", kOmitEmpty, kSince<2>)                            \
  F(2, std::string, service_subset, "ServiceSubset", "empty: its default one", kOmitEmpty, kSince<2>)        \
  F(3, std::string, datacenter, "Datacenter", "a peer's name, or this datacenter's", kOmitEmpty, kSince<2>)  \
  F(4, std::string, peer, "Peer", "instead of Datacenter", kOmitEmpty, kPeerReference)                        \
  F(5, std::string, sameness_group, "SamenessGroup", "Redirect only: its members in order", kOmitEmpty, kPeerReference)
struct ServiceTarget {
  MESH_VERSIONED_MESSAGE(ServiceTarget, MESH_SERVICE_TARGET_FIELDS)
};

// Either one service and subset, or targets.
#define MESH_SERVICE_FAILOVER_FIELDS(F)                                                                      \
  F(1, std::string, service, "Service", "", kOmitEmpty, kSince<2>)                                           \
  F(2, std::string, service_subset, "ServiceSubset", "", kOmitEmpty, kSince<2>)                              \
  F(3, ListOf<std::string>, datacenters, "Datacenters", "peers, in the order in which they are used", kOmitEmpty, kSince<2>) \
  F(4, ListOf<ServiceTarget>, targets, "Targets", "in the order in which they are used", kOmitEmpty, kSince<2>) \
  F(5, std::string, sameness_group, "SamenessGroup", "instead of Datacenters", kOmitEmpty, kPeerReference)
struct ServiceFailover {
  MESH_VERSIONED_MESSAGE(ServiceFailover, MESH_SERVICE_FAILOVER_FIELDS)
};

// Requests with the same value go to the same instance, and get the same share of a splitter.
#define MESH_COOKIE_CONFIG_FIELDS(F)                                                                         \
  F(1, bool, session, "Session", "it ends with the browser's session", kOmitEmpty, kSince<2>)                \
  F(2, Duration, ttl, "TTL", "or after this", kOmitEmpty, kSince<2>)                                         \
  F(3, std::string, path, "Path", "", kOmitEmpty, kSince<2>)
struct CookieConfig {
  MESH_VERSIONED_MESSAGE(CookieConfig, MESH_COOKIE_CONFIG_FIELDS)
};

#define MESH_HASH_POLICY_FIELDS(F)                                                                           \
  F(1, std::string, field, "Field", "header, cookie or query_parameter", kOmitEmpty, kSince<2>)              \
  F(2, std::string, field_value, "FieldValue", "its name", kOmitEmpty, kSince<2>)                            \
  F(3, CookieConfig, cookie_config, "CookieConfig", "makes a cookie for who has none", kOmitEmpty, kSince<2>) \
  F(4, bool, source_ip, "SourceIP", "instead of a field: the client's address", kOmitEmpty, kSince<2>)       \
  F(5, bool, terminal, "Terminal", "the policies behind it count only where this one has no value", kOmitEmpty, kSince<2>)
struct HashPolicy {
  MESH_VERSIONED_MESSAGE(HashPolicy, MESH_HASH_POLICY_FIELDS)
};

#define MESH_BALANCER_VALUES(E) E(0, Default, "") E(1, Random, "random") E(2, RoundRobin, "round_robin") E(3, LeastRequest, "least_request") E(4, RingHash, "ring_hash") E(5, Maglev, "maglev")
MESH_ENUM(Balancer, std::uint8_t, MESH_BALANCER_VALUES)

#define MESH_LOAD_BALANCER_FIELDS(F)                                                                         \
  F(1, Balancer, policy, "Policy", "ring_hash and maglev: by hash_policies (agent/proxy/balancing/candidates.h)", kOmitEmpty, kSince<2>) \
  F(2, ListOf<HashPolicy>, hash_policies, "HashPolicies", "all together; none has a value: as without", kOmitEmpty, kSince<2>)
struct LoadBalancer {
  MESH_VERSIONED_MESSAGE(LoadBalancer, MESH_LOAD_BALANCER_FIELDS)
};

// How many requests an instance takes, or all of a service together. A burst of 0: as many as in a second.
#define MESH_ROUTE_RATE_LIMIT_FIELDS(F)                                                                      \
  F(1, std::string, path_exact, "PathExact", "", kOmitEmpty, kSince<2>)                                      \
  F(2, std::string, path_prefix, "PathPrefix", "", kOmitEmpty, kSince<2>)                                    \
  F(3, std::string, path_regex, "PathRegex", "", kOmitEmpty, kSince<2>)                                      \
  F(4, std::uint32_t, requests_per_second, "RequestsPerSecond", "", kOmitEmpty, kSince<2>)                   \
  F(5, std::uint32_t, requests_max_burst, "RequestsMaxBurst", "at once", kOmitEmpty, kSince<2>)
struct RouteRateLimit {
  MESH_VERSIONED_MESSAGE(RouteRateLimit, MESH_ROUTE_RATE_LIMIT_FIELDS)
};

#define MESH_RATE_LIMIT_LEVEL_FIELDS(F)                                                                  \
  F(1, std::uint32_t, requests_per_second, "RequestsPerSecond", "of all paths without a limit of their own; 0: no limit", kOmitEmpty | kConsulSecurity, kSince<2>) \
  F(2, std::uint32_t, requests_max_burst, "RequestsMaxBurst", "at once", kOmitEmpty, kSince<2>)              \
  F(3, ListOf<RouteRateLimit>, routes, "Routes", "the first that matches counts alone", kOmitEmpty | kConsulSecurity, kSince<2>) \
  F(4, bool, per_caller, "PerCaller", "each caller may make so many, instead of all together", kOmitEmpty, kSince<2>)
struct RateLimitLevel {
  MESH_VERSIONED_MESSAGE(RateLimitLevel, MESH_RATE_LIMIT_LEVEL_FIELDS)
};

#define MESH_RATE_LIMITS_FIELDS(F)                                                                           \
  F(1, RateLimitLevel, instance_level, "InstanceLevel", "of each instance", kOmitEmpty | kConsulSecurity, kSince<2>) \
  F(2, RateLimitLevel, cluster_level, "ClusterLevel", "of all instances together", kOmitEmpty | kSecurity, kSince<2>)
struct RateLimits {
  MESH_VERSIONED_MESSAGE(RateLimits, MESH_RATE_LIMITS_FIELDS)
};

// How much the programs of a service on one host may have under way at a time to one that they call. None: no limit; 0: nothing at all.
#define MESH_UPSTREAM_LIMITS_FIELDS(F)                                                                       \
  F(1, std::optional<std::uint32_t>, max_connections, "MaxConnections", "that are no HTTP", kOmitEmpty, kSince<2>) \
  F(2, std::optional<std::uint32_t>, max_pending_requests, "MaxPendingRequests", "HTTP requests that wait for a connection to an instance", kOmitEmpty, kSince<2>) \
  F(3, std::optional<std::uint32_t>, max_concurrent_requests, "MaxConcurrentRequests", "HTTP requests", kOmitEmpty, kSince<2>) \
  F(4, bool, adaptive, "Adaptive", "no more HTTP requests than are answered without waiting for each other, found by the time that answers take", kOmitEmpty, kSince<2>)
struct UpstreamLimits {
  MESH_VERSIONED_MESSAGE(UpstreamLimits, MESH_UPSTREAM_LIMITS_FIELDS)
};

#define MESH_UPSTREAM_SETTINGS_FIELDS(F)                                                                     \
  F(1, std::string, name, "Name", "of the service that is called; none in Defaults", kOmitEmpty, kSince<2>)  \
  F(2, std::optional<UpstreamLimits>, limits, "Limits", "", kOmitEmpty, kSince<2>)                           \
  F(3, std::optional<PassiveHealthCheck>, passive_health_check, "PassiveHealthCheck", "", kOmitEmpty, kSince<2>) \
  F(4, std::string, peer, "Peer", "the peer that exports the service", kOmitEmpty, kPeerReference) \
  F(10, std::uint32_t, connect_timeout_ms, "ConnectTimeoutMs", "to another host; overrides the resolver's ConnectTimeout", kOmitEmpty, kLimitSince4)
struct UpstreamSettings {
  MESH_VERSIONED_MESSAGE(UpstreamSettings, MESH_UPSTREAM_SETTINGS_FIELDS)
};

// Of the service that calls.
#define MESH_UPSTREAM_CONFIG_FIELDS(F)                                                                       \
  F(1, ListOf<UpstreamSettings>, overrides, "Overrides", "for one service that it calls; what is missing there stands in Defaults", kOmitEmpty, kSince<2>) \
  F(2, UpstreamSettings, defaults, "Defaults", "for every one", kOmitEmpty, kSince<2>)
struct UpstreamConfig {
  MESH_VERSIONED_MESSAGE(UpstreamConfig, MESH_UPSTREAM_CONFIG_FIELDS)
};

// SidecarConfig describes the limits.
#define MESH_PROXY_CONFIG_FIELDS(F) \
  F(1, std::optional<Protocol>, protocol, "protocol", "", kOmitEmpty, kSince<2>) \
  F(10, std::optional<std::uint32_t>, max_inbound_connections, "max_inbound_connections", "", kOmitEmpty | kOpaque, kLimitSince4) \
  F(11, std::optional<std::uint32_t>, local_connect_timeout_ms, "local_connect_timeout_ms", "", kOmitEmpty | kOpaque, kLimitSince4) \
  F(12, std::optional<std::uint32_t>, local_request_timeout_ms, "local_request_timeout_ms", "", kOmitEmpty | kOpaque, kLimitSince4) \
  F(13, std::optional<std::uint32_t>, local_idle_timeout_ms, "local_idle_timeout_ms", "", kOmitEmpty | kOpaque, kLimitSince4) \
  F(14, std::optional<std::uint32_t>, max_request_headers_kb, "max_request_headers_kb", "", kOmitEmpty | kOpaque, kLimitSince4)
struct ProxyConfig {
  MESH_VERSIONED_MESSAGE(ProxyConfig, MESH_PROXY_CONFIG_FIELDS)
};

#define MESH_CONFIG_ENTRY_FIELDS(F)                                                                          \
  F(1, ConfigKind, kind, "Kind", "", 0, kSince<2>)                                                           \
  F(2, std::string, name, "Name", "of the service", 0, kSince<2>)                                            \
  F(3, MapOf<std::string>, meta, "Meta", "free pairs", kOmitEmpty, kSince<2>)                                \
  F(4, std::string, updated_by, "UpdatedBy", "as of an intention", kOutput | kOmitEmpty, kSince<2>)          \
  F(10, std::optional<Protocol>, protocol, "Protocol", "of service-defaults", kOmitEmpty, kSince<2>, only_in(ConfigKind::ServiceDefaults)) \
  F(20, ListOf<ServiceRoute>, routes, "Routes", "of a service-router", kOmitEmpty | kConsulSecurity, kSince<2>, only_in(ConfigKind::ServiceRouter)) \
  F(30, ListOf<ServiceSplit>, splits, "Splits", "of a service-splitter", kOmitEmpty, kSince<2>, only_in(ConfigKind::ServiceSplitter)) \
  F(40, std::string, default_subset, "DefaultSubset", "of a service-resolver, as all that follow", kOmitEmpty, kSince<2>, only_in(ConfigKind::ServiceResolver)) \
  F(41, MapOf<ServiceSubset>, subsets, "Subsets", "by name", kOmitEmpty, kSince<2>, only_in(ConfigKind::ServiceResolver)) \
  F(42, ServiceTarget, redirect, "Redirect", "instead of the service", kOmitEmpty, kSince<2>, only_in(ConfigKind::ServiceResolver)) \
  F(43, MapOf<ServiceFailover>, failover, "Failover", "by subset; *: every other one", kOmitEmpty, kSince<2>, only_in(ConfigKind::ServiceResolver)) \
  F(44, Duration, request_timeout, "RequestTimeout", "as http.timeout of the service", kOmitEmpty, kSince<2>, only_in(ConfigKind::ServiceResolver)) \
  F(45, LoadBalancer, load_balancer, "LoadBalancer", "", kOmitEmpty, kSince<2>, only_in(ConfigKind::ServiceResolver)) \
  F(46, Duration, connect_timeout, "ConnectTimeout", "of a service-resolver: to another host; it can only shorten the default", kOmitEmpty, kSince<2>) \
  F(50, UpstreamConfig, upstream_config, "UpstreamConfig", "of service-defaults: limits towards the services that it calls", kOmitEmpty, kSince<2>, only_in(ConfigKind::ServiceDefaults)) \
  F(51, std::uint32_t, panic_threshold, "PanicThreshold", "of a service-resolver: with fewer healthy instances than this, in percent, all are used; 0: never", kOmitEmpty, kSince<2>, only_in(ConfigKind::ServiceResolver)) \
  F(60, RateLimits, rate_limits, "RateLimits", "of service-defaults: of HTTP requests", kOmitEmpty | kConsulSecurity, kSince<2>, only_in(ConfigKind::ServiceDefaults)) \
  F(61, ListOf<EnvoyExtension>, envoy_extensions, "EnvoyExtensions", "of service-defaults: builtin/ext-authz", kOmitEmpty | kConsulSecurity, kSince<2>, only_in(ConfigKind::ServiceDefaults)) \
  F(70, std::optional<Canary>, canary, "Canary", "of a service-splitter: a split whose weight moves by itself", kOmitEmpty, kSince<2>, only_in(ConfigKind::ServiceSplitter)) \
  F(71, std::optional<CanaryStatus>, canary_status, "CanaryStatus", "what has become of it", kOutput | kOmitEmpty, kSince<2>) \
  F(80, std::string, issuer, "Issuer", "of a jwt-provider, as all that follow: the claim iss; empty: any", kOmitEmpty | kConsulSecurity, kSince<2>, only_in(ConfigKind::JwtProvider)) \
  F(81, ListOf<std::string>, audiences, "Audiences", "the claim aud holds one of them; none: any", kOmitEmpty | kConsulSecurity, kSince<2>, only_in(ConfigKind::JwtProvider)) \
  F(82, std::optional<JsonWebKeySet>, json_web_key_set, "JSONWebKeySet", "who signs", kOmitEmpty, kSince<2>, only_in(ConfigKind::JwtProvider)) \
  F(83, ListOf<JwtLocation>, locations, "Locations", "of the token in a request; none: Authorization, access_token", kOmitEmpty, kSince<2>, only_in(ConfigKind::JwtProvider)) \
  F(84, std::optional<JwtForwarding>, forwarding, "Forwarding", "of the claims to the program", kOmitEmpty, kSince<2>, only_in(ConfigKind::JwtProvider)) \
  F(85, std::uint32_t, clock_skew_seconds, "ClockSkewSeconds", "for exp and nbf; 0: 30", kOmitEmpty, kSince<2>, only_in(ConfigKind::JwtProvider)) \
  F(86, std::optional<JwtCache>, cache_config, "CacheConfig", "", kOmitEmpty, kSince<2>, only_in(ConfigKind::JwtProvider)) \
  F(87, ListOf<ApiConsumer>, consumers, "Consumers", "who calls with API keys, instead of JSONWebKeySet", kOmitEmpty, kSince<2>, only_in(ConfigKind::JwtProvider)) \
  F(90, ListOf<GatewayListener>, listeners, "Listeners", "of an api-gateway or ingress-gateway", kOmitEmpty, kSince<2>, only_in(ConfigKind::ApiGateway, ConfigKind::IngressGateway)) \
  F(91, GatewayTls, tls, "TLS", "of an ingress-gateway: of all its listeners", kOmitEmpty | kConsulSecurity, kSince<2>, only_in(ConfigKind::IngressGateway, ConfigKind::Mesh)) \
  F(92, ListOf<EntryReference>, parents, "Parents", "of an http-route or tcp-route: its api-gateways", kOmitEmpty, kSince<2>, only_in(ConfigKind::HttpRoute, ConfigKind::TcpRoute)) \
  F(93, ListOf<std::string>, hostnames, "Hostnames", "of an http-route: names, or *.DOMAIN; none: those of its listeners", kOmitEmpty | kConsulSecurity, kSince<2>, only_in(ConfigKind::HttpRoute)) \
  F(94, ListOf<GatewayRule>, rules, "Rules", "of an http-route", kOmitEmpty, kSince<2>, only_in(ConfigKind::HttpRoute)) \
  F(95, ListOf<GatewayBackend>, services, "Services", "of a tcp-route: one", kOmitEmpty, kSince<2>, only_in(ConfigKind::TcpRoute, ConfigKind::TerminatingGateway, ConfigKind::ExportedServices)) \
  F(96, ProxyConfig, config, "Config", "of proxy-defaults", kOmitEmpty, kSince<2>, only_in(ConfigKind::ProxyDefaults)) \
  F(99, bool, imported, "Imported", "copied from Consul by a migration", kHidden, kWithLevel3)               \
  MESH_ROW_FIELDS(F) \
  F(120, TransparentProxy, transparent_proxy, "TransparentProxy", "mesh entry and defaults", kOmitEmpty | kConsulSecurity, kWithLevel3, only_in(ConfigKind::Mesh)) \
  F(121, MeshHttp, http, "HTTP", "mesh entry only", kOmitEmpty | kConsulSecurity, kWithLevel3, only_in(ConfigKind::Mesh)) \
  F(122, bool, allow_permissive, "AllowEnablingPermissiveMutualTLS", "no effect", kOmitEmpty, kWithLevel3, only_in(ConfigKind::Mesh)) \
  F(123, bool, validate_clusters, "ValidateClusters", "no effect", kOmitEmpty, kWithLevel3, only_in(ConfigKind::Mesh)) \
  F(124, std::string, certificate, "Certificate", "inline-certificate only: PEM chain", kOmitEmpty, kWithLevel3, only_in(ConfigKind::InlineCertificate, ConfigKind::AcmeCertificate)) \
  F(125, std::string, private_key, "PrivateKey", "PEM; never stored or returned", kOmitEmpty, kWithLevel3, only_in(ConfigKind::InlineCertificate)) \
  F(126, Bytes, sealed_key, "SealedKey", "the entry's secret, encrypted with the servers' ca.key", kBytes | kHidden, kWithLevel3, only_in(ConfigKind::InlineCertificate, ConfigKind::AcmeCertificate, ConfigKind::JwtProvider)) \
  F(127, ListOf<SamenessMember>, members, "Members", "sameness-group only, in failover order", kOmitEmpty, kWithLevel3, only_in(ConfigKind::SamenessGroup)) \
  F(128, bool, include_local, "IncludeLocal", "this cluster is the first member", kOmitEmpty, kWithLevel3, only_in(ConfigKind::SamenessGroup)) \
  F(129, bool, default_for_failover, "DefaultForFailover", "for services without a Failover", kOmitEmpty, kWithLevel3, only_in(ConfigKind::SamenessGroup)) \
  F(140, std::string, written, "Written", "JSON that has no effect but reads back (entry_json.h)", kHidden, kOptionalSince4) \
  F(141, bool, numeric_durations, "NumericDurations", "they were written in nanoseconds, as by Consul's Go client", kHidden, kOptionalSince4) \
  F(150, std::uint32_t, max_inbound_connections, "MaxInboundConnections", "of each instance; see SidecarConfig, also for the next three", kOmitEmpty | kOpaque, kLimitSince4, only_in(ConfigKind::ServiceDefaults)) \
  F(151, std::uint32_t, local_connect_timeout_ms, "LocalConnectTimeoutMs", "", kOmitEmpty | kOpaque, kLimitSince4, only_in(ConfigKind::ServiceDefaults)) \
  F(152, std::uint32_t, local_request_timeout_ms, "LocalRequestTimeoutMs", "", kOmitEmpty | kOpaque, kLimitSince4, only_in(ConfigKind::ServiceDefaults)) \
  F(153, std::uint32_t, max_request_headers_kb, "MaxRequestHeadersKB", "", kOmitEmpty | kOpaque, kLimitSince4, only_in(ConfigKind::ServiceDefaults)) \
  F(154, std::optional<GatewayDefaults>, defaults, "Defaults", "of a gateway: limits for each of its services", kOmitEmpty, kLimitSince4, only_in(ConfigKind::IngressGateway, ConfigKind::ApiGateway)) \
  F(160, std::optional<ApiContract>, contract, "Contract", "", kOmitEmpty, kSecuritySince<4>, only_in(ConfigKind::OpenApi)) \
  \
  F(170, std::optional<AcmeState>, acme, "ACME", "written by the leader", kHidden, kSecuritySince<4>, only_in(ConfigKind::AcmeCertificate)) \
  \
  F(180, std::optional<OidcClient>, oidc, "OIDC", "for browser login", kOmitEmpty, kSecuritySince<4>, only_in(ConfigKind::JwtProvider)) \
  F(185, std::optional<bool>, preserve_client_ip, "PreserveClientIP", "applications see the addresses of their clients", kOmitEmpty, kSecuritySince<5>, only_in(ConfigKind::ServiceDefaults, ConfigKind::ProxyDefaults)) \
  F(190, std::uint64_t, max_request_bytes, "MaxRequestBytes", "limit on request bodies at each instance; 0: none", kOmitEmpty, kSecuritySince<5>, only_in(ConfigKind::ServiceDefaults)) \
  F(191, std::optional<RouteContract>, openapi, "OpenAPI", "validates requests at each instance", kOmitEmpty, kSecuritySince<5>, only_in(ConfigKind::ServiceDefaults)) \
  F(200, bool, single_use_connections, "SingleUseConnections", "each request gets its own connection to the application", kOmitEmpty, kSecuritySince<6>, only_in(ConfigKind::ServiceDefaults))
struct ConfigEntry {
  MESH_VERSIONED_MESSAGE(ConfigEntry, MESH_CONFIG_ENTRY_FIELDS)
};

// A field that is valid only in a kind or command of level 3, and does not raise the level itself.
inline constexpr Feature kWithLevel3{2};
// Release 0.1 skips Peer and SamenessGroup, and would apply the entry to the local service. Defaults cannot have a Peer.
inline constexpr Feature kPeerReference{kPeerFieldsLevel, OlderAgents::Excluded, "Peer or SamenessGroup", [](const void* entry, const void* message) {
  return message != &static_cast<const ConfigEntry*>(entry)->upstream_config.defaults;
}};

inline constexpr std::string_view kProxyDefaultsName = "global";

inline constexpr std::size_t kConfigEntriesMax = 4096;
inline constexpr std::size_t kConfigEntryBytesMax = 256 * 1024;  // every agent has them all
inline constexpr std::size_t kConfigBytesMax = 8 * 1024 * 1024;  // of all together
inline constexpr std::size_t kRoutesMax = 256;      // of a router
inline constexpr std::size_t kRouteSourcesMax = 64;
inline constexpr std::size_t kRouteHostsMax = 16;
inline constexpr std::size_t kSplitsMax = 64;       // of a splitter
inline constexpr std::size_t kSubsetsMax = 64;      // of a resolver
inline constexpr std::size_t kFailoverTargetsMax = 16;
inline constexpr std::size_t kHashPoliciesMax = 16;
inline constexpr std::size_t kDirectResponseBytesMax = 4096;
inline constexpr Duration kFaultDelayMax = minutes(5);
inline constexpr std::size_t kRateLimitRoutesMax = 64;
inline constexpr std::size_t kUpstreamsMax = 256;    // overrides of a service-defaults entry
inline constexpr Duration kPassiveTimeMin = milliseconds(100);  // of a PassiveHealthCheck
inline constexpr Duration kPassiveTimeMax = hours(1);

// The kind that people call so. Errors Invalid, of Consul's other kinds too: which there are, and what does here what was asked for.
[[nodiscard]] Result<ConfigKind> config_kind(std::string_view text);
[[nodiscard]] std::vector<std::string> config_kinds();
// Of Consul's, but not here: there is never an entry of it.
[[nodiscard]] bool is_foreign_kind(std::string_view text);

// "service-router/web": for people, and in paths.
[[nodiscard]] std::string config_name(ConfigKind kind, std::string_view name);

// A release cannot decode later kinds, so they are stored in a table that it skips.
[[nodiscard]] constexpr TableId config_table(ConfigKind kind) {
  return kind <= ConfigKind::ProxyDefaults ? kTableConfig : kind <= ConfigKind::SamenessGroup ? kTableExtendedConfig : kTableGatewayConfig;
}

// Key of the row: number of the kind, then the folded name.
[[nodiscard]] std::string config_key(ConfigKind kind, std::string_view name);
[[nodiscard]] inline ConfigKind config_key_kind(std::string_view key) { return key.empty() ? ConfigKind::None : static_cast<ConfigKind>(key.front()); }
[[nodiscard]] inline std::string config_key_name(std::string_view key) { return std::string(key.substr(1)); }

// All that is wrong with the entry by itself, each fault as one sentence that names the field; empty: it can be stored, if what it
// names is there (check_chains in model/routing/route_chain.h).
[[nodiscard]] std::vector<std::string> config_entry_faults(const ConfigEntry& entry);
// Parts of that, for the entries of gateways. at: the field.
void path_faults(std::string_view at, const std::string& path, Faults& faults);
void time_faults(const std::string& at, const RouteDestination& to, Faults& faults);
void redirect_faults(const std::string& at, const RequestRedirect& to, const HttpMatch& match, Faults& faults);
void route_filter_faults(const std::string& at, const RouteDestination& to, Faults& faults);  // MESH_ROUTE_FILTER_FIELDS
void retry_faults(const std::string& at, const RouteDestination& to, Faults& faults);
void host_faults(std::string_view at, const ListOf<std::string>& hosts, Faults& faults);
void passive_check_faults(std::string_view at, const std::optional<PassiveHealthCheck>& check, Faults& faults);

// What is spoken at a port of the instance: as its definition says, else, at the main one, as the entries do (default_protocol in route_chain.h).
[[nodiscard]] Protocol protocol_of(const ServiceInstance& instance, const ServicePort& port, Protocol by_default);

// The requests that the limit is for.
[[nodiscard]] HttpMatch match_of(const RouteRateLimit& limit);

// Whether the split is the splitter's canary.
[[nodiscard]] bool is_canary(const ConfigEntry& splitter, const ServiceSplit& split);

// What has become of the canary stays in force when somebody writes the splitter, unless its Canary, shares or targets are others.
void keep_canary_status(const ConfigEntry& before, ConfigEntry& next);
// Whether two versions of a splitter have the same canary and weights.
[[nodiscard]] bool is_same_rollout(const ConfigEntry& before, const ConfigEntry& next);

// What the split has now, in percent: its weight, unless there is a canary that has begun.
[[nodiscard]] double weight_now(const ConfigEntry& splitter, const ServiceSplit& split);

// Whether a route with it answers by itself: no instance is asked.
[[nodiscard]] bool answers_itself(const RouteDestination& destination);

// `service` is the text of a ServiceKey.
// What the entry says of calls to a service: its override, and Defaults for what that leaves open. Nothing set: a message without both.
[[nodiscard]] UpstreamSettings upstream_settings(const UpstreamConfig& config, std::string_view service);

// What RetryOn and RetryOnStatusCodes mean, as http.retry_on of a service has it. Errors Invalid: a name that is none.
[[nodiscard]] Result<std::vector<std::uint32_t>> retry_statuses(const RouteDestination& destination);

}  // namespace mesh::model
