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
//   inline-certificate    a certificate for api-gateway listeners (model/routing/inline_certificate.h)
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
#include "model/routing/canary.h"
#include "model/policy/ext_authz.h"
#include "model/routing/gateway_entry.h"
#include "model/routing/header_changes.h"
#include "model/policy/intention.h"
#include "model/row.h"
#include "model/service/service.h"

namespace mesh::model {

#define MESH_CONFIG_KIND_VALUES(E)            \
  E(0, None, "")                              \
  E(1, ServiceDefaults, "service-defaults")   \
  E(2, ServiceResolver, "service-resolver")   \
  E(3, ServiceSplitter, "service-splitter")   \
  E(4, ServiceRouter, "service-router")       \
  E(5, JwtProvider, "jwt-provider")           \
  E(6, IngressGateway, "ingress-gateway")     \
  E(7, ApiGateway, "api-gateway")             \
  E(8, HttpRoute, "http-route")               \
  E(9, TcpRoute, "tcp-route")                 \
  E(10, ProxyDefaults, "proxy-defaults")      \
  E(11, TerminatingGateway, "terminating-gateway") \
  E(12, Mesh, "mesh")                         \
  E(13, InlineCertificate, "inline-certificate") \
  E(14, ExportedServices, "exported-services")   \
  E(15, SamenessGroup, "sameness-group")
MESH_ENUM(ConfigKind, std::uint8_t, MESH_CONFIG_KIND_VALUES)

// Failures on purpose, to see what callers make of them. A percentage is of the route's requests; none: all.
#define MESH_FAULT_DELAY_FIELDS(F)                                                                           \
  F(1, Duration, fixed_delay, "FixedDelay", "before an instance is asked")                                   \
  F(2, std::optional<double>, percentage, "Percentage", "", kOmitEmpty)
struct FaultDelay {
  MESH_MESSAGE(FaultDelay, MESH_FAULT_DELAY_FIELDS)
};

#define MESH_FAULT_ABORT_FIELDS(F)                                                                           \
  F(1, std::uint32_t, http_status, "HTTPStatus", "of the answer, for which no instance is asked; 0: 503", kOmitEmpty) \
  F(2, std::uint32_t, grpc_status, "GRPCStatus", "likewise, of gRPC calls; 0: 14", kOmitEmpty)               \
  F(3, std::optional<double>, percentage, "Percentage", "", kOmitEmpty)
struct FaultAbort {
  MESH_MESSAGE(FaultAbort, MESH_FAULT_ABORT_FIELDS)
};

#define MESH_FAULT_RATE_FIELDS(F)                                                                            \
  F(1, std::uint32_t, bytes_per_second, "BytesPerSecond", "of the answer's body")                            \
  F(2, std::optional<double>, percentage, "Percentage", "", kOmitEmpty)
struct FaultRate {
  MESH_MESSAGE(FaultRate, MESH_FAULT_RATE_FIELDS)
};

#define MESH_ROUTE_FAULT_FIELDS(F)                                                                           \
  F(1, std::optional<FaultDelay>, delay, "Delay", "", kOmitEmpty)                                            \
  F(2, std::optional<FaultAbort>, abort, "Abort", "", kOmitEmpty)                                            \
  F(3, std::optional<FaultRate>, response_rate_limit, "ResponseRateLimit", "", kOmitEmpty)
struct RouteFault {
  MESH_MESSAGE(RouteFault, MESH_ROUTE_FAULT_FIELDS)
};

// The request goes there, too, and the answer is thrown away.
#define MESH_REQUEST_MIRROR_FIELDS(F)                                                                        \
  F(1, std::string, service, "Service", "empty: the one that the route leads to", kOmitEmpty)                \
  F(2, std::string, service_subset, "ServiceSubset", "", kOmitEmpty)                                         \
  F(3, std::optional<double>, percentage, "Percentage", "of the route's requests; none: all", kOmitEmpty)
struct RequestMirror {
  MESH_MESSAGE(RequestMirror, MESH_REQUEST_MIRROR_FIELDS)
};

// Answers of the route itself: no instance is asked.
#define MESH_REQUEST_REDIRECT_FIELDS(F)                                                                      \
  F(1, std::uint32_t, status_code, "StatusCode", "301, 302, 303, 307 or 308; 0: 302", kOmitEmpty)            \
  F(2, std::string, scheme, "Scheme", "http or https; empty: the one that was asked by", kOmitEmpty)         \
  F(3, std::string, host, "Host", "with its port if need be; empty: the one that was asked", kOmitEmpty)     \
  F(4, std::string, path, "Path", "instead of the whole path; the query stays", kOmitEmpty)                  \
  F(5, std::string, prefix_rewrite, "PrefixRewrite", "for what PathPrefix or PathExact has matched", kOmitEmpty)
struct RequestRedirect {
  MESH_MESSAGE(RequestRedirect, MESH_REQUEST_REDIRECT_FIELDS)
};

#define MESH_DIRECT_RESPONSE_FIELDS(F)                                                                       \
  F(1, std::uint32_t, status, "Status", "", kOmitEmpty)                                                      \
  F(2, std::string, body, "Body", "plain text, unless ResponseHeaders say otherwise", kOmitEmpty)
struct DirectResponse {
  MESH_MESSAGE(DirectResponse, MESH_DIRECT_RESPONSE_FIELDS)
};

// Empty names: the service that was asked for, and its default subset. Consul does not have 11 to 16.
#define MESH_ROUTE_DESTINATION_FIELDS(F)                                                                     \
  F(1, std::string, service, "Service", "", kOmitEmpty)                                                      \
  F(2, std::string, service_subset, "ServiceSubset", "past its splitter", kOmitEmpty)                        \
  F(3, std::string, prefix_rewrite, "PrefixRewrite", "for what PathPrefix or PathExact has matched", kOmitEmpty) \
  F(4, Duration, request_timeout, "RequestTimeout", "as http.timeout of a service; 0: as that says", kOmitEmpty)     \
  F(5, std::uint32_t, num_retries, "NumRetries", "as http.retries of a service; 0: as that says, or 1 with a condition", kOmitEmpty)        \
  F(6, bool, retry_on_connect_failure, "RetryOnConnectFailure", "always so", kOmitEmpty)                     \
  F(7, ListOf<std::uint32_t>, retry_on_status_codes, "RetryOnStatusCodes", "", kOmitEmpty)                   \
  F(8, ListOf<std::string>, retry_on, "RetryOn", "Envoy's names of failures", kOmitEmpty)                    \
  F(9, HeaderChanges, request_headers, "RequestHeaders", "", kOmitEmpty)                                     \
  F(10, HeaderChanges, response_headers, "ResponseHeaders", "", kOmitEmpty)                                  \
  F(11, RouteFault, fault, "Fault", "", kOmitEmpty)                                                          \
  F(12, RequestMirror, request_mirror, "RequestMirror", "", kOmitEmpty)                                      \
  F(13, RequestRedirect, request_redirect, "RequestRedirect", "", kOmitEmpty)                                \
  F(14, DirectResponse, direct_response, "DirectResponse", "", kOmitEmpty)                                   \
  F(15, Hedge, hedge, "Hedge", "as http.hedge of a service; none: as that says", kOmitEmpty)         \
  F(16, Priority, priority, "Priority", "under the caller's limit of requests: low, normal, high", kOmitEmpty) \
  F(17, Duration, idle_timeout, "IdleTimeout", "as http.idle_timeout of a service; 0: as that says", kOmitEmpty)
struct RouteDestination {
  MESH_MESSAGE(RouteDestination, MESH_ROUTE_DESTINATION_FIELDS)
};

#define MESH_ROUTE_MATCH_FIELDS(F)                                                                           \
  F(1, HttpMatch, http, "HTTP", "", kOmitEmpty)                                                              \
  F(2, ListOf<std::string>, sources, "Sources", "who calls: services, or node/NAME; none: anybody. Not Consul's", kOmitEmpty) \
  F(3, ListOf<std::string>, hosts, "Hosts", "that the request asks for: names, or *.DOMAIN; none: any. Not Consul's", kOmitEmpty)
struct RouteMatch {
  MESH_MESSAGE(RouteMatch, MESH_ROUTE_MATCH_FIELDS)
};

#define MESH_SERVICE_ROUTE_FIELDS(F)                                                                         \
  F(1, RouteMatch, match, "Match", "none: every request", kOmitEmpty)                                        \
  F(2, RouteDestination, destination, "Destination", "", kOmitEmpty)
struct ServiceRoute {
  MESH_MESSAGE(ServiceRoute, MESH_SERVICE_ROUTE_FIELDS)
};

#define MESH_SERVICE_SPLIT_FIELDS(F)                                                                         \
  F(1, double, weight, "Weight", "percent of the requests; all are 100")                                     \
  F(2, std::string, service, "Service", "empty: this one", kOmitEmpty)                                       \
  F(3, std::string, service_subset, "ServiceSubset", "empty: its default one", kOmitEmpty)                   \
  F(4, HeaderChanges, request_headers, "RequestHeaders", "", kOmitEmpty)                                     \
  F(5, HeaderChanges, response_headers, "ResponseHeaders", "", kOmitEmpty)
struct ServiceSplit {
  MESH_MESSAGE(ServiceSplit, MESH_SERVICE_SPLIT_FIELDS)
};

#define MESH_SERVICE_SUBSET_FIELDS(F)                                                                        \
  F(1, std::string, filter, "Filter", "expression over an instance (base/text/filter.h); empty: all", kOmitEmpty | kShorthand) \
  F(2, bool, only_passing, "OnlyPassing", "without those that warn", kOmitEmpty)
struct ServiceSubset {
  MESH_MESSAGE(ServiceSubset, MESH_SERVICE_SUBSET_FIELDS)
};

#define MESH_SERVICE_TARGET_FIELDS(F)                                                                        \
  F(1, std::string, service, "Service", "empty: this one", kOmitEmpty)                                       \
  F(2, std::string, service_subset, "ServiceSubset", "empty: its default one", kOmitEmpty)                   \
  F(3, std::string, datacenter, "Datacenter", "a peer's name, or this datacenter's", kOmitEmpty)             \
  F(4, std::string, peer, "Peer", "instead of Datacenter", kOmitEmpty)                                       \
  F(5, std::string, sameness_group, "SamenessGroup", "Redirect only: its members in order", kOmitEmpty)
struct ServiceTarget {
  MESH_MESSAGE(ServiceTarget, MESH_SERVICE_TARGET_FIELDS)
};

// Either one service and subset, or targets.
#define MESH_SERVICE_FAILOVER_FIELDS(F)                                                                      \
  F(1, std::string, service, "Service", "", kOmitEmpty)                                                      \
  F(2, std::string, service_subset, "ServiceSubset", "", kOmitEmpty)                                         \
  F(3, ListOf<std::string>, datacenters, "Datacenters", "peers, in the order in which they are used", kOmitEmpty) \
  F(4, ListOf<ServiceTarget>, targets, "Targets", "in the order in which they are used", kOmitEmpty)         \
  F(5, std::string, sameness_group, "SamenessGroup", "instead of Datacenters", kOmitEmpty)
struct ServiceFailover {
  MESH_MESSAGE(ServiceFailover, MESH_SERVICE_FAILOVER_FIELDS)
};

// Requests with the same value go to the same instance, and get the same share of a splitter.
#define MESH_COOKIE_CONFIG_FIELDS(F)                                                                         \
  F(1, bool, session, "Session", "it ends with the browser's session", kOmitEmpty)                           \
  F(2, Duration, ttl, "TTL", "or after this", kOmitEmpty)                                                    \
  F(3, std::string, path, "Path", "", kOmitEmpty)
struct CookieConfig {
  MESH_MESSAGE(CookieConfig, MESH_COOKIE_CONFIG_FIELDS)
};

#define MESH_HASH_POLICY_FIELDS(F)                                                                           \
  F(1, std::string, field, "Field", "header, cookie or query_parameter", kOmitEmpty)                         \
  F(2, std::string, field_value, "FieldValue", "its name", kOmitEmpty)                                       \
  F(3, CookieConfig, cookie_config, "CookieConfig", "makes a cookie for who has none", kOmitEmpty)           \
  F(4, bool, source_ip, "SourceIP", "instead of a field: the client's address", kOmitEmpty)                  \
  F(5, bool, terminal, "Terminal", "the policies behind it count only where this one has no value", kOmitEmpty)
struct HashPolicy {
  MESH_MESSAGE(HashPolicy, MESH_HASH_POLICY_FIELDS)
};

#define MESH_BALANCER_VALUES(E) E(0, Default, "") E(1, Random, "random") E(2, RoundRobin, "round_robin") E(3, LeastRequest, "least_request") E(4, RingHash, "ring_hash") E(5, Maglev, "maglev")
MESH_ENUM(Balancer, std::uint8_t, MESH_BALANCER_VALUES)

#define MESH_LOAD_BALANCER_FIELDS(F)                                                                         \
  F(1, Balancer, policy, "Policy", "ring_hash and maglev: by hash_policies; all others are one here (agent/proxy/balancing/candidates.h)", kOmitEmpty) \
  F(2, ListOf<HashPolicy>, hash_policies, "HashPolicies", "all together; none has a value: as without", kOmitEmpty)
struct LoadBalancer {
  MESH_MESSAGE(LoadBalancer, MESH_LOAD_BALANCER_FIELDS)
};

// How many requests an instance takes, or all of a service together. A burst of 0: as many as in a second.
#define MESH_ROUTE_RATE_LIMIT_FIELDS(F)                                                                      \
  F(1, std::string, path_exact, "PathExact", "", kOmitEmpty)                                                 \
  F(2, std::string, path_prefix, "PathPrefix", "", kOmitEmpty)                                               \
  F(3, std::string, path_regex, "PathRegex", "", kOmitEmpty)                                                 \
  F(4, std::uint32_t, requests_per_second, "RequestsPerSecond", "", kOmitEmpty)                              \
  F(5, std::uint32_t, requests_max_burst, "RequestsMaxBurst", "at once", kOmitEmpty)
struct RouteRateLimit {
  MESH_MESSAGE(RouteRateLimit, MESH_ROUTE_RATE_LIMIT_FIELDS)
};

#define MESH_RATE_LIMIT_LEVEL_FIELDS(F)                                                                  \
  F(1, std::uint32_t, requests_per_second, "RequestsPerSecond", "of all paths without a limit of their own; 0: no limit", kOmitEmpty) \
  F(2, std::uint32_t, requests_max_burst, "RequestsMaxBurst", "at once", kOmitEmpty)                         \
  F(3, ListOf<RouteRateLimit>, routes, "Routes", "the first that matches counts alone", kOmitEmpty)          \
  F(4, bool, per_caller, "PerCaller", "each caller may make so many, instead of all together", kOmitEmpty)
struct RateLimitLevel {
  MESH_MESSAGE(RateLimitLevel, MESH_RATE_LIMIT_LEVEL_FIELDS)
};

#define MESH_RATE_LIMITS_FIELDS(F)                                                                           \
  F(1, RateLimitLevel, instance_level, "InstanceLevel", "of each instance", kOmitEmpty)                      \
  F(2, RateLimitLevel, cluster_level, "ClusterLevel", "of all instances together", kOmitEmpty)
struct RateLimits {
  MESH_MESSAGE(RateLimits, MESH_RATE_LIMITS_FIELDS)
};

// How much the programs of a service on one host may have under way at a time to one that they call. None: no limit; 0: nothing at all.
#define MESH_UPSTREAM_LIMITS_FIELDS(F)                                                                       \
  F(1, std::optional<std::uint32_t>, max_connections, "MaxConnections", "that are no HTTP", kOmitEmpty)      \
  F(2, std::optional<std::uint32_t>, max_pending_requests, "MaxPendingRequests", "HTTP requests that wait for a connection to an instance", kOmitEmpty) \
  F(3, std::optional<std::uint32_t>, max_concurrent_requests, "MaxConcurrentRequests", "HTTP requests", kOmitEmpty) \
  F(4, bool, adaptive, "Adaptive", "no more HTTP requests than are answered without waiting for each other, found by the time that answers take", kOmitEmpty)
struct UpstreamLimits {
  MESH_MESSAGE(UpstreamLimits, MESH_UPSTREAM_LIMITS_FIELDS)
};

// When an instance is left out for a while (agent/proxy/balancing/candidates.h). 0 or none: as without this.
#define MESH_PASSIVE_HEALTH_CHECK_FIELDS(F)                                                                  \
  F(1, Duration, interval, "Interval", "between two comparisons of an instance with the others", kOmitEmpty) \
  F(2, std::uint32_t, max_failures, "MaxFailures", "requests in a row", kOmitEmpty)                          \
  F(3, std::optional<std::uint32_t>, enforcing_consecutive_5xx, "EnforcingConsecutive5xx", "percent of the ejections that are carried out; 0: none", kOmitEmpty) \
  F(4, std::optional<std::uint32_t>, max_ejection_percent, "MaxEjectionPercent", "of the instances at a time; one always", kOmitEmpty) \
  F(5, Duration, base_ejection_time, "BaseEjectionTime", "of the first ejection; each that follows is twice as long", kOmitEmpty)
struct PassiveHealthCheck {
  MESH_MESSAGE(PassiveHealthCheck, MESH_PASSIVE_HEALTH_CHECK_FIELDS)
};

#define MESH_UPSTREAM_SETTINGS_FIELDS(F)                                                                     \
  F(1, std::string, name, "Name", "of the service that is called; none in Defaults", kOmitEmpty)             \
  F(2, std::optional<UpstreamLimits>, limits, "Limits", "", kOmitEmpty)                                      \
  F(3, std::optional<PassiveHealthCheck>, passive_health_check, "PassiveHealthCheck", "", kOmitEmpty)        \
  F(4, std::string, peer, "Peer", "the peer that exports the service", kOmitEmpty)
struct UpstreamSettings {
  MESH_MESSAGE(UpstreamSettings, MESH_UPSTREAM_SETTINGS_FIELDS)
};

// Of the service that calls.
#define MESH_UPSTREAM_CONFIG_FIELDS(F)                                                                       \
  F(1, ListOf<UpstreamSettings>, overrides, "Overrides", "for one service that it calls; what is missing there stands in Defaults", kOmitEmpty) \
  F(2, UpstreamSettings, defaults, "Defaults", "for every one", kOmitEmpty)
struct UpstreamConfig {
  MESH_MESSAGE(UpstreamConfig, MESH_UPSTREAM_CONFIG_FIELDS)
};

#define MESH_PROXY_CONFIG_FIELDS(F) F(1, std::optional<Protocol>, protocol, "protocol", "", kOmitEmpty)
struct ProxyConfig {
  MESH_MESSAGE(ProxyConfig, MESH_PROXY_CONFIG_FIELDS)
};

#define MESH_CONFIG_ENTRY_FIELDS(F)                                                                          \
  F(1, ConfigKind, kind, "Kind", "")                                                                         \
  F(2, std::string, name, "Name", "of the service")                                                          \
  F(3, MapOf<std::string>, meta, "Meta", "free pairs", kOmitEmpty)                                           \
  F(4, std::string, updated_by, "UpdatedBy", "as of an intention", kOutput | kOmitEmpty)                     \
  F(10, std::optional<Protocol>, protocol, "Protocol", "of service-defaults", kOmitEmpty)                    \
  F(20, ListOf<ServiceRoute>, routes, "Routes", "of a service-router", kOmitEmpty)                           \
  F(30, ListOf<ServiceSplit>, splits, "Splits", "of a service-splitter", kOmitEmpty)                         \
  F(40, std::string, default_subset, "DefaultSubset", "of a service-resolver, as all that follow", kOmitEmpty) \
  F(41, MapOf<ServiceSubset>, subsets, "Subsets", "by name", kOmitEmpty)                                     \
  F(42, ServiceTarget, redirect, "Redirect", "instead of the service", kOmitEmpty)                           \
  F(43, MapOf<ServiceFailover>, failover, "Failover", "by subset; *: every other one", kOmitEmpty)           \
  F(44, Duration, request_timeout, "RequestTimeout", "as http.timeout of the service", kOmitEmpty)           \
  F(45, LoadBalancer, load_balancer, "LoadBalancer", "", kOmitEmpty)                                         \
  F(46, Duration, connect_timeout, "ConnectTimeout", "no effect: an instance that does not answer in 2 s is passed over, but for the last one", kOmitEmpty) \
  F(50, UpstreamConfig, upstream_config, "UpstreamConfig", "of service-defaults: limits towards the services that it calls", kOmitEmpty) \
  F(51, std::uint32_t, panic_threshold, "PanicThreshold", "of a service-resolver: with fewer healthy instances than this, in percent, all are used; 0: never", kOmitEmpty) \
  F(60, RateLimits, rate_limits, "RateLimits", "of service-defaults: of HTTP requests", kOmitEmpty)          \
  F(61, ListOf<EnvoyExtension>, envoy_extensions, "EnvoyExtensions", "of service-defaults: builtin/ext-authz", kOmitEmpty) \
  F(70, std::optional<Canary>, canary, "Canary", "of a service-splitter: a split whose weight moves by itself", kOmitEmpty) \
  F(71, std::optional<CanaryStatus>, canary_status, "CanaryStatus", "what has become of it", kOutput | kOmitEmpty) \
  F(80, std::string, issuer, "Issuer", "of a jwt-provider, as all that follow: the claim iss; empty: any", kOmitEmpty) \
  F(81, ListOf<std::string>, audiences, "Audiences", "the claim aud holds one of them; none: any", kOmitEmpty) \
  F(82, std::optional<JsonWebKeySet>, json_web_key_set, "JSONWebKeySet", "who signs", kOmitEmpty)            \
  F(83, ListOf<JwtLocation>, locations, "Locations", "of the token in a request; none: Authorization, access_token", kOmitEmpty) \
  F(84, std::optional<JwtForwarding>, forwarding, "Forwarding", "of the claims to the program", kOmitEmpty)  \
  F(85, std::uint32_t, clock_skew_seconds, "ClockSkewSeconds", "for exp and nbf; 0: 30", kOmitEmpty)         \
  F(86, std::optional<JwtCache>, cache_config, "CacheConfig", "", kOmitEmpty)                                \
  F(87, ListOf<ApiConsumer>, consumers, "Consumers", "who calls with API keys, instead of JSONWebKeySet", kOmitEmpty) \
  F(90, ListOf<GatewayListener>, listeners, "Listeners", "of an api-gateway or ingress-gateway", kOmitEmpty) \
  F(91, GatewayTls, tls, "TLS", "of an ingress-gateway: of all its listeners", kOmitEmpty)                   \
  F(92, ListOf<EntryReference>, parents, "Parents", "of an http-route or tcp-route: its api-gateways", kOmitEmpty) \
  F(93, ListOf<std::string>, hostnames, "Hostnames", "of an http-route: names, or *.DOMAIN; none: those of its listeners", kOmitEmpty) \
  F(94, ListOf<GatewayRule>, rules, "Rules", "of an http-route", kOmitEmpty)                                 \
  F(95, ListOf<GatewayBackend>, services, "Services", "of a tcp-route: one", kOmitEmpty)                     \
  F(96, ProxyConfig, config, "Config", "of proxy-defaults", kOmitEmpty)                                      \
  F(99, bool, imported, "Imported", "copied from Consul by a migration", kHidden) \
  MESH_ROW_FIELDS(F) \
  F(120, TransparentProxy, transparent_proxy, "TransparentProxy", "mesh entry and defaults", kOmitEmpty)     \
  F(121, MeshHttp, http, "HTTP", "mesh entry only", kOmitEmpty)                                              \
  F(122, bool, allow_permissive, "AllowEnablingPermissiveMutualTLS", "no effect", kOmitEmpty)                \
  F(123, bool, validate_clusters, "ValidateClusters", "no effect", kOmitEmpty)                               \
  F(124, std::string, certificate, "Certificate", "inline-certificate only: PEM chain", kOmitEmpty)          \
  F(125, std::string, private_key, "PrivateKey", "PEM; never stored or returned", kOmitEmpty)                \
  F(126, Bytes, sealed_key, "SealedKey", "PrivateKey, encrypted with the servers' ca.key", kBytes | kHidden) \
  F(127, ListOf<SamenessMember>, members, "Members", "sameness-group only, in failover order", kOmitEmpty)   \
  F(128, bool, include_local, "IncludeLocal", "this cluster is the first member", kOmitEmpty)                \
  F(129, bool, default_for_failover, "DefaultForFailover", "for services without a Failover", kOmitEmpty)
struct ConfigEntry {
  MESH_MESSAGE(ConfigEntry, MESH_CONFIG_ENTRY_FIELDS)
};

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

// Release 0.1 cannot decode the later kinds, so they are stored in a table that it skips.
[[nodiscard]] constexpr TableId config_table(ConfigKind kind) {
  return kind <= ConfigKind::ProxyDefaults ? kTableConfig : kTableExtendedConfig;
}

// Key of the row: number of the kind, then the folded name.
[[nodiscard]] std::string config_key(ConfigKind kind, std::string_view name);
[[nodiscard]] inline ConfigKind config_key_kind(std::string_view key) { return static_cast<ConfigKind>(key.front()); }
[[nodiscard]] inline std::string config_key_name(std::string_view key) { return std::string(key.substr(1)); }

// All that is wrong with the entry by itself, each fault as one sentence that names the field; empty: it can be stored, if what it
// names is there (check_chains in model/routing/route_chain.h).
[[nodiscard]] std::vector<std::string> config_entry_faults(const ConfigEntry& entry);
// Parts of that, for the entries of gateways. at: the field.
void path_faults(std::string_view at, const std::string& path, Faults& faults);
void time_faults(const std::string& at, const RouteDestination& to, Faults& faults);
void retry_faults(const std::string& at, const RouteDestination& to, Faults& faults);
void host_faults(std::string_view at, const ListOf<std::string>& hosts, Faults& faults);

// What is spoken at a port of the instance: as its definition says, else, at the main one, as the entries do (default_protocol in route_chain.h).
[[nodiscard]] Protocol protocol_of(const ServiceInstance& instance, const ServicePort& port, Protocol by_default);

// The requests that the limit is for.
[[nodiscard]] HttpMatch match_of(const RouteRateLimit& limit);

// Whether the split is the splitter's canary.
[[nodiscard]] bool is_canary(const ConfigEntry& splitter, const ServiceSplit& split);

// What has become of the canary stays in force when somebody writes the splitter, unless its Canary, shares or targets are others.
void keep_canary_status(const ConfigEntry& before, ConfigEntry& next);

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
