#include "model/routing/config_entry.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <cmath>
#include <map>
#include <set>

#include "base/schema/message_access.h"
#include "base/text/filter.h"
#include "base/text/regex_scope.h"
#include "base/text/time_text.h"
#include "model/policy/authorize.h"
#include "model/faults.h"
#include "model/routing/entry_json.h"
#include "model/routing/http_match.h"
#include "model/service/selectors.h"

namespace mesh::model {

MESH_ENUM_TABLE(ConfigKind, MESH_CONFIG_KIND_VALUES)
MESH_MESSAGE_TABLE(FaultDelay, MESH_FAULT_DELAY_FIELDS)
MESH_MESSAGE_TABLE(FaultAbort, MESH_FAULT_ABORT_FIELDS)
MESH_MESSAGE_TABLE(FaultRate, MESH_FAULT_RATE_FIELDS)
MESH_MESSAGE_TABLE(RouteFault, MESH_ROUTE_FAULT_FIELDS)
MESH_MESSAGE_TABLE(RequestMirror, MESH_REQUEST_MIRROR_FIELDS)
MESH_MESSAGE_TABLE(RequestRedirect, MESH_REQUEST_REDIRECT_FIELDS)
MESH_MESSAGE_TABLE(DirectResponse, MESH_DIRECT_RESPONSE_FIELDS)
MESH_MESSAGE_TABLE(RouteDestination, MESH_ROUTE_DESTINATION_FIELDS)
MESH_MESSAGE_TABLE(RouteMatch, MESH_ROUTE_MATCH_FIELDS)
MESH_MESSAGE_TABLE(ServiceRoute, MESH_SERVICE_ROUTE_FIELDS)
MESH_MESSAGE_TABLE(ServiceSplit, MESH_SERVICE_SPLIT_FIELDS)
MESH_MESSAGE_TABLE(ServiceSubset, MESH_SERVICE_SUBSET_FIELDS)
MESH_MESSAGE_TABLE(ServiceTarget, MESH_SERVICE_TARGET_FIELDS)
MESH_MESSAGE_TABLE(ServiceFailover, MESH_SERVICE_FAILOVER_FIELDS)
MESH_ENUM_TABLE(Balancer, MESH_BALANCER_VALUES)
MESH_MESSAGE_TABLE(CookieConfig, MESH_COOKIE_CONFIG_FIELDS)
MESH_MESSAGE_TABLE(HashPolicy, MESH_HASH_POLICY_FIELDS)
MESH_MESSAGE_TABLE(LoadBalancer, MESH_LOAD_BALANCER_FIELDS)
MESH_MESSAGE_TABLE(RouteRateLimit, MESH_ROUTE_RATE_LIMIT_FIELDS)
MESH_MESSAGE_TABLE(RateLimitLevel, MESH_RATE_LIMIT_LEVEL_FIELDS)
MESH_MESSAGE_TABLE(RateLimits, MESH_RATE_LIMITS_FIELDS)
MESH_MESSAGE_TABLE(UpstreamLimits, MESH_UPSTREAM_LIMITS_FIELDS)
MESH_MESSAGE_TABLE(PassiveHealthCheck, MESH_PASSIVE_HEALTH_CHECK_FIELDS)
MESH_MESSAGE_TABLE(GatewayDefaults, MESH_GATEWAY_DEFAULTS_FIELDS)
MESH_MESSAGE_TABLE(UpstreamSettings, MESH_UPSTREAM_SETTINGS_FIELDS)
MESH_MESSAGE_TABLE(UpstreamConfig, MESH_UPSTREAM_CONFIG_FIELDS)
MESH_MESSAGE_TABLE(ProxyConfig, MESH_PROXY_CONFIG_FIELDS)
MESH_MESSAGE_TABLE(ConfigEntry, MESH_CONFIG_ENTRY_FIELDS)

namespace {

// With what does the same here.
constexpr std::pair<std::string_view, std::string_view> kOtherKinds[] = {
    {"service-intentions", "manage intentions with /v1/connect/intentions or meshctl intentions"},
    {"file-system-certificate", "list the files on the gateway host, under `certificates:` in `ingress:`"},
};

constexpr double kPercent = 100;
constexpr double kWeightStep = 0.01;  // the smallest weight, as with Consul
constexpr double kLatencyRatioMax = 100;

// Appends the row that restricts each set field that `kind` does not accept.
void find_foreign_fields(ConfigKind kind, const MessageTable& table, const void* message, const FieldRow* parent, std::vector<const FieldRow*>& found) {
  for (const FieldRow& row : table.rows) {
    const FieldRow* owned = row.owners[0] != 0 ? &row : parent;
    if (owned == nullptr || is_empty_field(row, row.in(message))) continue;
    if (row.kind == FieldKind::Message && row.shape == FieldShape::One) find_foreign_fields(kind, row.element->message(), row.in(message), owned, found);
    else if (kind == ConfigKind::None || std::ranges::count(owned->owners, static_cast<std::uint8_t>(kind)) == 0) found.push_back(owned);
  }
}

void fields_of_other_kinds(const ConfigEntry& entry, Faults& faults) {
  std::vector<const FieldRow*> rows;
  find_foreign_fields(entry.kind, ConfigEntry::table(), &entry, nullptr, rows);
  constexpr std::uint32_t kSealedKeyField = 126;  // a jwt-provider has it only for OIDC, which levels 1 to 3 lack
  if (entry.kind == ConfigKind::JwtProvider && !entry.oidc && !entry.sealed_key.empty()) rows.push_back(ConfigEntry::table().find(kSealedKeyField));
  // The released order of the messages: these fields first, and those of certificates last.
  static constexpr std::string_view kFirst[] = {"Protocol", "Config", "RateLimits", "EnvoyExtensions", "Routes", "Splits", "Canary"};
  const auto rank = [](const FieldRow* row) { return std::pair(row->owners[0] == static_cast<std::uint8_t>(ConfigKind::InlineCertificate), std::ranges::find(kFirst, row->json)); };
  std::ranges::stable_sort(rows, {}, rank);
  std::string_view previous;
  for (const FieldRow* row : rows) {
    const std::string_view name = row->json == "SealedKey" ? "PrivateKey" : row->json;
    if (std::exchange(previous, name) != name) faults.add("{} belongs to a {}, not to a {}", name, enum_text(static_cast<ConfigKind>(row->owners[0])), enum_text(entry.kind));
  }
}

// Empty: a default, always good.
void service_faults(std::string_view field, const std::string& service, const std::string& subset, Faults& faults) {
  if (!service.empty()) faults.name(fmt::format("{}.Service", field), service);
  if (!subset.empty() && !is_dns_label(subset)) faults.add("{}.ServiceSubset {} is not a valid subset name", field, subset.substr(0, 64));
}

void percentage_faults(std::string_view at, const std::optional<double>& percentage, Faults& faults) {
  if (percentage && !(*percentage >= 0 && *percentage <= kPercent)) faults.add("{}.Percentage {} is out of range; use 0 to 100", at, *percentage);
}

// Those of what is to fail on purpose.
void injection_faults(const std::string& at, const RouteFault& fault, Faults& faults) {
  if (fault.delay) {
    const Duration time = fault.delay->fixed_delay;
    if (time <= Duration{} || time > kFaultDelayMax) faults.add("{}.Delay.FixedDelay {} is out of range; use more than 0 and at most {}", at, format_duration(time), format_duration(kFaultDelayMax));
    percentage_faults(at + ".Delay", fault.delay->percentage, faults);
  }
  if (fault.response_rate_limit) {
    if (fault.response_rate_limit->bytes_per_second == 0) faults.add("{}.ResponseRateLimit.BytesPerSecond is missing; use 1 or more", at);
    percentage_faults(at + ".ResponseRateLimit", fault.response_rate_limit->percentage, faults);
  }
  if (!fault.abort) return;
  const std::uint32_t status = fault.abort->http_status;
  if (status != 0 && (status < 400 || status > 599)) faults.add("{}.Abort.HTTPStatus {} is not an error status; use 400 to 599", at, status);
  if (fault.abort->grpc_status > 16) faults.add("{}.Abort.GRPCStatus {} is not a gRPC error status; use 1 to 16", at, fault.abort->grpc_status);
  percentage_faults(at + ".Abort", fault.abort->percentage, faults);
}

void mirror_faults(const std::string& at, const RequestMirror& mirror, Faults& faults) {
  if (mirror == RequestMirror{}) return;
  service_faults(at, mirror.service, mirror.service_subset, faults);
  if (mirror.service.empty() && mirror.service_subset.empty()) faults.add("{} needs a Service or ServiceSubset", at);
  percentage_faults(at, mirror.percentage, faults);
}

void rewrite_faults(const std::string& at, const std::string& rewrite, const HttpMatch& match, Faults& faults) {
  if (rewrite.empty()) return;
  if (match.path_exact.empty() && match.path_prefix.empty()) faults.add("{} needs a PathPrefix or PathExact to replace", at);
  path_faults(at, rewrite, faults);
}

void direct_response_faults(const std::string& at, const DirectResponse& response, Faults& faults) {
  if (response == DirectResponse{}) return;
  if (response.status < 200 || response.status > 599) faults.add("{}.Status {} is out of range; use 200 to 599", at, response.status);
  if (response.body.size() > kDirectResponseBytesMax) faults.add("{}.Body has {} bytes; the limit is {}", at, response.body.size(), kDirectResponseBytesMax);
  if (!response.body.empty() && (response.status == 204 || response.status == 304)) faults.add("{}: a response with status {} cannot have a Body", at, response.status);
}

// A route that answers by itself sends nothing on.
void own_answer_faults(const std::string& at, const RouteDestination& to, Faults& faults) {
  if (!answers_itself(to)) return;
  if (to.request_redirect != RequestRedirect{} && to.direct_response != DirectResponse{}) faults.add("{}: RequestRedirect and DirectResponse are mutually exclusive", at);
  RouteDestination rest;
  rest.request_redirect = to.request_redirect;
  rest.direct_response = to.direct_response;
  rest.response_headers = to.response_headers;
  rest.cors = to.cors;
  if (rest != to) faults.add("{}: only ResponseHeaders and CORS can be combined with RequestRedirect or DirectResponse", at);
}

void source_faults(const std::string& at, const ListOf<std::string>& sources, Faults& faults) {
  faults.at_most(at, sources.size(), kRouteSourcesMax);
  for (const std::string_view source : sources) {
    if (source == kAnyService) faults.add("{}: {} is not a valid source; omit Sources to match all callers", at, source);
    else faults.name(at, is_node_source(source) ? source.substr(kNodeSourcePrefix.size()) : source);
  }
}

void route_faults(std::string_view at, const ServiceRoute& route, Faults& faults) {
  const RouteDestination& to = route.destination;
  const HttpMatch& match = route.match.http;
  if (const Status fault = check_http_match(match); !fault.ok()) faults.add("{}.Match.HTTP: {}", at, fault.error().message);
  source_faults(fmt::format("{}.Match.Sources", at), route.match.sources, faults);
  host_faults(fmt::format("{}.Match.Hosts", at), route.match.hosts, faults);
  const std::string destination = fmt::format("{}.Destination", at);
  service_faults(destination, to.service, to.service_subset, faults);
  time_faults(destination, to, faults);
  header_faults(destination + ".RequestHeaders", to.request_headers, faults);
  header_faults(destination + ".ResponseHeaders", to.response_headers, faults);
  retry_faults(destination, to, faults);
  if (const std::string fault = hedge_fault(to.hedge); !fault.empty()) faults.add("{}.Hedge: {}", destination, fault);
  injection_faults(destination + ".Fault", to.fault, faults);
  mirror_faults(destination + ".RequestMirror", to.request_mirror, faults);
  route_filter_faults(destination, to, faults);
  if (to.login || to.api_key) faults.add("{}: Login and APIKey are valid only in an http-route; between services, use JWT in an intention", destination);
  if (to.request_redirect != RequestRedirect{}) redirect_faults(destination + ".RequestRedirect", to.request_redirect, match, faults);
  direct_response_faults(destination + ".DirectResponse", to.direct_response, faults);
  own_answer_faults(destination, to, faults);
  rewrite_faults(destination + ".PrefixRewrite", to.prefix_rewrite, match, faults);
}

void canary_faults(const ConfigEntry& entry, Faults& faults) {
  const Canary& canary = *entry.canary;
  std::size_t named = 0;
  double others = 0;
  for (const ServiceSplit& split : entry.splits) is_canary(entry, split) ? void(++named) : void(others += split.weight);
  if (named != 1) faults.add("Canary matches {} of the Splits; its Service and ServiceSubset must match exactly one", named);
  else if (!(others > 0)) faults.add("Canary: the other Splits have no weight, so there is no baseline to compare with");
  if (canary.version.size() > kCanaryVersionBytesMax) faults.add("Canary.Version has {} bytes; the limit is {}", canary.version.size(), kCanaryVersionBytesMax);
  faults.at_most("Canary.Steps", canary.steps.size(), kCanaryStepsMax);
  double before = 0;
  for (const double step : canary.steps) {
    if (!(step >= before + kWeightStep && step <= kPercent)) faults.add("Canary.Steps: {} after {} is invalid; steps must be increasing percentages", step, before);
    before = step;
  }
  faults.duration("Canary.Interval", canary.interval, kCanaryIntervalMin, kCanaryIntervalMax);
  if (const double increase = canary.max_error_increase.value_or(0); !(increase >= 0 && increase <= kPercent)) faults.add("Canary.MaxErrorIncrease {} is not a valid percentage", increase);
  if (canary.max_latency_ratio != 0 && !(canary.max_latency_ratio >= 1 && canary.max_latency_ratio <= kLatencyRatioMax))
    faults.add("Canary.MaxLatencyRatio {} is out of range; use 1 to {}", canary.max_latency_ratio, kLatencyRatioMax);
}

void splitter_faults(const ConfigEntry& entry, Faults& faults) {
  double sum = 0;
  for (std::size_t i = 0; i < std::min(entry.splits.size(), kSplitsMax); ++i) {
    const ServiceSplit& split = entry.splits[i];
    const std::string at = fmt::format("Splits[{}]", i);
    if (!(split.weight >= 0 && split.weight <= kPercent)) faults.add("{}.Weight {} is not a valid percentage", at, split.weight);
    else if (split.weight != 0 && split.weight < kWeightStep) faults.add("{}.Weight {} is below the minimum of {}", at, split.weight, kWeightStep);
    sum += split.weight;
    service_faults(at, split.service, split.service_subset, faults);
    header_faults(at + ".RequestHeaders", split.request_headers, faults);
    header_faults(at + ".ResponseHeaders", split.response_headers, faults);
  }
  faults.at_most("Splits", entry.splits.size(), kSplitsMax);
  if (entry.splits.empty()) faults.add("Splits is missing");
  else if (!(std::abs(sum - kPercent) < kWeightStep)) faults.add("the weights of Splits add up to {}, not 100", sum);
  if (entry.canary && entry.splits.size() <= kSplitsMax) canary_faults(entry, faults);
}

void balancer_faults(const LoadBalancer& balancer, Faults& faults) {
  const bool hashes = balancer.policy == Balancer::RingHash || balancer.policy == Balancer::Maglev;
  if (hashes == balancer.hash_policies.empty()) faults.add("LoadBalancer: HashPolicies are required for ring_hash and maglev, and not allowed for other policies");
  faults.at_most("LoadBalancer.HashPolicies", balancer.hash_policies.size(), kHashPoliciesMax);
  for (const HashPolicy& policy : balancer.hash_policies) {
    const bool known = policy.field == "header" || policy.field == "cookie" || policy.field == "query_parameter";
    if (policy.source_ip ? !policy.field.empty() : !known || !is_header_name(policy.field_value))
      faults.add("LoadBalancer.HashPolicies: specify either SourceIP, or Field (header, cookie, query_parameter) and FieldValue");
    if (policy.cookie_config != CookieConfig{} && policy.field != "cookie") faults.add("LoadBalancer.HashPolicies: CookieConfig requires Field cookie");
    const std::string& path = policy.cookie_config.path;
    if (!text_fault(path, kServiceMetaValueMax).empty() || path.find(';') != path.npos) faults.add("LoadBalancer.HashPolicies: the cookie path contains invalid characters");
  }
}

void upstream_faults(std::string_view at, const UpstreamSettings& settings, Faults& faults) {
  if (settings.limits && settings.limits->max_pending_requests == 0U)
    faults.add("{}.Limits.MaxPendingRequests 0 would block the first connection; use at least 1", at);
  passive_check_faults(at, settings.passive_health_check, faults);
}

void upstreams_faults(const UpstreamConfig& config, Faults& faults) {
  if (!config.defaults.name.empty()) faults.add("UpstreamConfig.Defaults cannot have a Name: put the settings for {} in Overrides", config.defaults.name.substr(0, 64));
  upstream_faults("UpstreamConfig.Defaults", config.defaults, faults);
  faults.at_most("UpstreamConfig.Overrides", config.overrides.size(), kUpstreamsMax);
  std::set<std::string> names;
  for (std::size_t i = 0; i < std::min(config.overrides.size(), kUpstreamsMax); ++i) {
    const UpstreamSettings& one = config.overrides[i];
    const std::string at = fmt::format("UpstreamConfig.Overrides[{}]", i);
    faults.name(at + ".Name", one.name);
    if (!names.insert(fold_name(ServiceKey{one.peer, one.name}.text())).second) faults.add("{}: duplicate override for {}", at, one.name.substr(0, 64));
    upstream_faults(at, one, faults);
  }
}

void resolver_faults(const ConfigEntry& entry, Faults& faults) {
  faults.at_most("Subsets", entry.subsets.size(), kSubsetsMax);
  if (entry.subsets.size() > kSubsetsMax) return;
  for (const auto& [name, subset] : entry.subsets)
    if (!is_dns_label(name)) faults.add("Subsets: {} is not a valid DNS label", name.substr(0, 64));
    else if (const auto filter = Filter::compile(subset.filter, what_selector_names); !subset.filter.empty() && !filter.ok()) faults.add("Subsets.{}.Filter: {}", name, filter.error().message);
  const bool known = entry.default_subset.empty() || entry.subsets.contains(entry.default_subset);
  if (!known) faults.add("DefaultSubset {} is not in Subsets", entry.default_subset);
  const ServiceTarget& redirect = entry.redirect;
  service_faults("Redirect", redirect.service, redirect.service_subset, faults);
  if (redirect != ServiceTarget{} && !(entry.failover.empty() && entry.panic_threshold == 0))
    faults.add("Redirect cannot be combined with Failover or PanicThreshold: set them on the target service");
  if (entry.panic_threshold > kPercent) faults.add("PanicThreshold {} is not a valid percentage", entry.panic_threshold);
  for (const auto& [of, failover] : entry.failover) {
    const std::string at = fmt::format("Failover[{}]", of);
    if (of != kAnyService && !entry.subsets.contains(of)) faults.add("{}: there is no such subset", at);
    service_faults(at, failover.service, failover.service_subset, faults);
    faults.at_most(at, failover.targets.size() + failover.datacenters.size(), kFailoverTargetsMax);
    for (const ServiceTarget& target : failover.targets) service_faults(at + ".Targets", target.service, target.service_subset, faults);
    const bool one = !failover.service.empty() || !failover.service_subset.empty() || !failover.datacenters.empty() || !failover.sameness_group.empty();
    if (one == !failover.targets.empty()) faults.add("{} needs either Targets, or one or more of Service, ServiceSubset and Datacenters or SamenessGroup", at);
  }
  faults.duration("RequestTimeout", entry.request_timeout, kHttpTimeoutMin, kHttpTimeoutMax);
  balancer_faults(entry.load_balancer, faults);
}

void rate_limit_faults(std::string_view at, const RateLimitLevel& limits, Faults& faults) {
  if (limits.requests_max_burst != 0 && limits.requests_per_second == 0) faults.add("{}.RequestsMaxBurst needs RequestsPerSecond", at);
  if (limits.per_caller && limits.requests_per_second == 0 && limits.routes.empty()) faults.add("{}.PerCaller needs RequestsPerSecond or Routes", at);
  faults.at_most(fmt::format("{}.Routes", at), limits.routes.size(), kRateLimitRoutesMax);
  for (std::size_t i = 0; i < std::min(limits.routes.size(), kRateLimitRoutesMax); ++i) {
    const HttpMatch match = match_of(limits.routes[i]);
    const std::string route = fmt::format("{}.Routes[{}]", at, i);
    if (const Status fault = check_http_match(match); !fault.ok()) faults.add("{}: {}", route, fault.error().message);
    else if (match == HttpMatch{}) faults.add("{} needs a PathExact, PathPrefix or PathRegex", route);
    if (limits.routes[i].requests_per_second == 0) faults.add("{}.RequestsPerSecond is missing", route);
  }
}

void service_defaults_faults(const ConfigEntry& entry, Faults& faults) {
  rate_limit_faults("RateLimits.InstanceLevel", entry.rate_limits.instance_level, faults);
  rate_limit_faults("RateLimits.ClusterLevel", entry.rate_limits.cluster_level, faults);
  ext_authz_faults(entry, faults);
  if (entry.openapi) route_contract_faults("OpenAPI", *entry.openapi, faults);
  upstreams_faults(entry.upstream_config, faults);
}

struct KindDescriptor {
  const Feature& feature;
  std::uint8_t traits;
  void (*validate)(const ConfigEntry& entry, Faults& faults);
};
constexpr Feature kEnforcedKind{3, OlderAgents::Excluded};
#define MESH_KIND_DESCRIPTOR(number, name, text, ...) {__VA_ARGS__},
constexpr KindDescriptor kKindDescriptors[] = {MESH_CONFIG_KIND_VALUES(MESH_KIND_DESCRIPTOR)};

const KindDescriptor& kind_descriptor(ConfigKind kind) {
  const auto number = static_cast<std::size_t>(kind);
  return kKindDescriptors[number < std::size(kKindDescriptors) ? number : 0];
}

}  // namespace

const Feature& feature_of(ConfigKind kind) { return kind_descriptor(kind).feature; }

bool has_trait(ConfigKind kind, std::uint8_t trait) { return (kind_descriptor(kind).traits & trait) != 0; }

void path_faults(std::string_view at, const std::string& path, Faults& faults) {
  const auto plain = [](char c) { return c > ' ' && c <= '~' && c != '?'; };
  const auto normal = normal_path(path);
  if (!normal.ok() || *normal != path || !std::all_of(path.begin(), path.end(), plain)) faults.add("{} {} is not a normalized path", at, path.substr(0, 64));
}

void redirect_faults(const std::string& at, const RequestRedirect& to, const HttpMatch& match, Faults& faults) {
  constexpr std::uint32_t kStatuses[] = {0, 301, 302, 303, 307, 308};
  if (std::find(std::begin(kStatuses), std::end(kStatuses), to.status_code) == std::end(kStatuses)) faults.add("{}.StatusCode {} is not 301, 302, 303, 307 or 308", at, to.status_code);
  if (!to.scheme.empty() && to.scheme != "http" && to.scheme != "https") faults.add("{}.Scheme {} is neither http nor https", at, to.scheme.substr(0, 64));
  if (!is_authority(to.host)) faults.add("{}.Host {} is not a valid host name or address", at, to.host.substr(0, 64));
  if (!to.path.empty()) path_faults(at + ".Path", to.path, faults);
  rewrite_faults(at + ".PrefixRewrite", to.prefix_rewrite, match, faults);
  if (!to.path.empty() && !to.prefix_rewrite.empty()) faults.add("{}: Path and PrefixRewrite are mutually exclusive", at);
  if (to.scheme.empty() && to.host.empty() && to.path.empty() && to.prefix_rewrite.empty()) faults.add("{} redirects to the same URL: set Scheme, Host, Path or PrefixRewrite", at);
}

void route_filter_faults(const std::string& at, const RouteDestination& to, Faults& faults) {
  if (to.cors) cors_faults(at + ".CORS", *to.cors, faults);
  if (to.openapi) route_contract_faults(at + ".OpenAPI", *to.openapi, faults);
  if (to.login) route_login_faults(at + ".Login", *to.login, faults);
  if (to.compression) compression_faults(at + ".Compression", *to.compression, faults);
}

void time_faults(const std::string& at, const RouteDestination& to, Faults& faults) {
  faults.duration(at + ".RequestTimeout", to.request_timeout, kHttpTimeoutMin, kHttpTimeoutMax);
  faults.duration(at + ".IdleTimeout", to.idle_timeout, kHttpTimeoutMin, kHttpTimeoutMax);
}

void retry_faults(const std::string& at, const RouteDestination& to, Faults& faults) {
  if (to.num_retries > kHttpRetriesMax) faults.add("{}.NumRetries {} exceeds {}", at, to.num_retries, kHttpRetriesMax);
  if (const auto statuses = retry_statuses(to); !statuses.ok()) faults.add("{}.{}", at, statuses.error().message);
}

void host_faults(std::string_view at, const ListOf<std::string>& hosts, Faults& faults) {
  faults.at_most(at, hosts.size(), kRouteHostsMax);
  for (const std::string& host : hosts)
    if (!is_host_pattern(host)) faults.add("{}: {} is not a valid host name; write it as shop.example.com or *.example.com, without a port", at, host.substr(0, 64));
}

void passive_check_faults(std::string_view at, const std::optional<PassiveHealthCheck>& check, Faults& faults) {
  if (!check) return;
  for (const auto& [field, percent] : {std::pair("EnforcingConsecutive5xx", check->enforcing_consecutive_5xx), std::pair("MaxEjectionPercent", check->max_ejection_percent)})
    if (percent.value_or(0) > kPercent) faults.add("{}.PassiveHealthCheck.{} {} is not a valid percentage", at, field, *percent);
  faults.duration(fmt::format("{}.PassiveHealthCheck.Interval", at), check->interval, kPassiveTimeMin, kPassiveTimeMax);
  faults.duration(fmt::format("{}.PassiveHealthCheck.BaseEjectionTime", at), check->base_ejection_time, kPassiveTimeMin, kPassiveTimeMax);
}

Result<ConfigKind> config_kind(std::string_view text) {
  const auto kind = enum_from_text<ConfigKind>(text);
  if (kind == ConfigKind::AcmeCertificate) return error(Code::Invalid, "{}", kAcmeEntryIsManaged);
  if (kind && *kind != ConfigKind::None) return *kind;
  std::string message = fmt::format("unsupported entry kind '{}'; supported kinds: {}", text.substr(0, 64), fmt::join(config_kinds(), ", "));
  for (const auto& [other, instead] : kOtherKinds)
    if (other == text) message += fmt::format("; {}", instead);
  return Error(Code::Invalid, std::move(message));
}

bool is_foreign_kind(std::string_view text) {
  return std::any_of(std::begin(kOtherKinds), std::end(kOtherKinds), [text](const auto& other) { return other.first == text; });
}

std::vector<std::string> config_kinds() {
  std::vector<std::string> out;
  for (const EnumRow& row : enum_table(ConfigKind{}).rows)
    if (row.value != 0 && row.text != enum_text(ConfigKind::AcmeCertificate)) out.emplace_back(row.text);
  return out;
}

std::string config_name(ConfigKind kind, std::string_view name) { return fmt::format("{}/{}", enum_text(kind), name); }

std::string config_key(ConfigKind kind, std::string_view name) {
  const bool singleton = kind == ConfigKind::Mesh && name.empty();  // Consul's mesh entry has no Name
  return static_cast<char>(kind) + fold_name(singleton ? kMeshEntryName : name);
}

std::vector<std::string> config_entry_faults(const ConfigEntry& entry) {
  RegexScope bounded(kEntryRegexCostMax);
  Faults faults;
  if (entry.kind == ConfigKind::None) faults.add("Kind is missing: use one of {}", fmt::join(config_kinds(), ", "));
  if (entry.kind != ConfigKind::Mesh) faults.name("Name", entry.name);
  if (entry.kind == ConfigKind::ProxyDefaults && entry.name != kProxyDefaultsName) faults.add("Name of proxy-defaults must be {}", kProxyDefaultsName);
  faults.meta("Meta", entry.meta);
  fields_of_other_kinds(entry, faults);
  if (const std::size_t bytes = encode(entry).size(); bytes > kConfigEntryBytesMax) {
    faults.add("the entry takes {} bytes; the limit is {}", bytes, kConfigEntryBytesMax);
    return faults.take();  // the rest would cost too much to look at
  }
  written_form_faults(entry, faults);
  if (entry.tls.acme) faults.add("TLS.ACME is valid only in api-gateway listeners");
  faults.at_most("Routes", entry.routes.size(), kRoutesMax);
  for (std::size_t i = 0; i < std::min(entry.routes.size(), kRoutesMax); ++i) route_faults(fmt::format("Routes[{}]", i), entry.routes[i], faults);
  // Fields of other kinds are validated too. The conditions keep the released order of the messages.
  const bool lists_peers = entry.kind == ConfigKind::ExportedServices || entry.kind == ConfigKind::SamenessGroup;
  if (entry.kind != ConfigKind::ServiceDefaults) upstreams_faults(entry.upstream_config, faults);
  if (lists_peers) misplaced_mesh_tls_faults(entry, faults);
  if (const auto validate = kind_descriptor(entry.kind).validate) validate(entry, faults);
  if (lists_peers) return faults.take();
  if (entry.kind != ConfigKind::Mesh) misplaced_mesh_tls_faults(entry, faults);
  peer_field_faults(entry, faults);
  return faults.take();
}

Protocol protocol_of(const ServiceInstance& instance, const ServicePort& port, Protocol by_default) {
  return port.protocol == Protocol::Tcp && &port == &instance.ports.front() ? by_default : port.protocol;
}

HttpMatch match_of(const RouteRateLimit& limit) {
  HttpMatch out;
  out.path_exact = limit.path_exact;
  out.path_prefix = limit.path_prefix;
  out.path_regex = limit.path_regex;
  return out;
}

bool is_canary(const ConfigEntry& splitter, const ServiceSplit& split) {
  const auto service = [&](const std::string& named) -> const std::string& { return named.empty() ? splitter.name : named; };
  return splitter.canary && same_name(service(splitter.canary->service), service(split.service)) && splitter.canary->service_subset == split.service_subset;
}

bool is_same_rollout(const ConfigEntry& before, const ConfigEntry& next) {
  const auto same_share = [](const ServiceSplit& a, const ServiceSplit& b) {
    return a.weight == b.weight && same_name(a.service, b.service) && a.service_subset == b.service_subset;
  };
  return before.canary == next.canary && std::equal(before.splits.begin(), before.splits.end(), next.splits.begin(), next.splits.end(), same_share);
}

void keep_canary_status(const ConfigEntry& before, ConfigEntry& next) {
  next.canary_status = is_same_rollout(before, next) ? before.canary_status : std::nullopt;
}

double weight_now(const ConfigEntry& splitter, const ServiceSplit& split) {
  if (!splitter.canary_status) return split.weight;
  if (is_canary(splitter, split)) return splitter.canary_status->weight;
  double others = 0;
  for (const ServiceSplit& one : splitter.splits) others += is_canary(splitter, one) ? 0 : one.weight;
  return split.weight / others * (kPercent - splitter.canary_status->weight);
}

bool answers_itself(const RouteDestination& destination) { return destination.request_redirect != RequestRedirect{} || destination.direct_response != DirectResponse{}; }

UpstreamSettings upstream_settings(const UpstreamConfig& config, std::string_view service) {
  UpstreamSettings out = config.defaults;
  const ServiceKey key = ServiceKey::parse(service);
  for (const UpstreamSettings& one : config.overrides) {
    if (!same_name(one.name, key.name) || !same_name(one.peer, key.peer)) continue;
    if (one.limits) out.limits = one.limits;
    if (one.passive_health_check) out.passive_health_check = one.passive_health_check;
    if (one.connect_timeout_ms != 0) out.connect_timeout_ms = one.connect_timeout_ms;
  }
  return out;
}

Result<std::vector<std::uint32_t>> retry_statuses(const RouteDestination& destination) {
  // After a connection that fails every request goes elsewhere, so these add nothing.
  static const std::map<std::string_view, std::vector<std::uint32_t>> kNamed = {
      {"connect-failure", {}},   {"refused-stream", {}},     {"reset", {}},           {"reset-before-request", {}}, {"retriable-status-codes", {}},
      {"retriable-4xx", {409}},  {"gateway-error", {502, 503, 504}}, {"cancelled", {1}}, {"deadline-exceeded", {4}}, {"resource-exhausted", {8}},
      {"internal", {13}},        {"unavailable", {14}}};
  std::vector<std::uint32_t> out = destination.retry_on_status_codes;
  for (const std::uint32_t status : out)
    if (status < 400 || status > 599) return error(Code::Invalid, "RetryOnStatusCodes: {} is not an error status", status);
  for (const std::string& name : destination.retry_on) {
    const auto known = kNamed.find(name);
    if (known != kNamed.end()) out.insert(out.end(), known->second.begin(), known->second.end());
    else if (name != "5xx") return error(Code::Invalid, "RetryOn: {} is not a supported retry condition", name.substr(0, 64));
    else
      for (std::uint32_t status = 500; status <= 599; ++status) out.push_back(status);
  }
  return out;
}

}  // namespace mesh::model
