#include "model/routing/gateway_entry.h"

#include <algorithm>
#include <set>

#include "model/acme/hosts.h"
#include "model/routing/config_entry.h"
#include "model/faults.h"
#include "model/routing/http_match.h"

namespace mesh::model {
namespace {

bool restricts_tls(const void* /*entry*/, const void* message) {
  const auto& tls = *static_cast<const GatewayTls*>(message);
  const bool capped = tls.max_version != EntryTlsVersion::Auto && tls.max_version != EntryTlsVersion::V13;
  return tls.min_version == EntryTlsVersion::V13 || capped || !tls.cipher_suites.empty();
}

bool has_several_certificates(const void* /*entry*/, const void* tls) { return static_cast<const GatewayTls*>(tls)->certificates.size() > 1; }

bool mixes_catch_all_host(const void* /*entry*/, const void* service) {
  const ListOf<std::string>& hosts = static_cast<const IngressService*>(service)->hosts;
  return hosts.size() > 1 && std::ranges::count(hosts, "*") != 0;
}

bool is_wildcard_service(const void* /*entry*/, const void* service) { return static_cast<const IngressService*>(service)->name == kAnyService; }

constexpr Feature kHarmlessTlsVersion{4, OlderAgents::FieldDropped};
constexpr Feature kTlsRestriction{4, OlderAgents::Excluded, "TLS versions or cipher suites", restricts_tls, &kHarmlessTlsVersion};
constexpr Feature kSeveralCertificates{4, OlderAgents::Excluded, "several certificates on a listener", has_several_certificates};
constexpr Feature kMixedCatchAllHost{.level = 4, .applies = mixes_catch_all_host};
constexpr Feature kWildcardService{4, OlderAgents::Excluded, "the service *", is_wildcard_service};

}  // namespace

MESH_MESSAGE_TABLE(EntryReference, MESH_ENTRY_REFERENCE_FIELDS)
MESH_MESSAGE_TABLE(GatewayTls, MESH_GATEWAY_TLS_FIELDS)
MESH_MESSAGE_TABLE(IngressService, MESH_INGRESS_SERVICE_FIELDS)
MESH_MESSAGE_TABLE(HostDelegation, MESH_HOST_DELEGATION_FIELDS)
MESH_MESSAGE_TABLE(GatewayListener, MESH_GATEWAY_LISTENER_FIELDS)
MESH_ENUM_TABLE(MatchKind, MESH_MATCH_KIND_VALUES)
MESH_MESSAGE_TABLE(ValueMatch, MESH_VALUE_MATCH_FIELDS)
MESH_MESSAGE_TABLE(GatewayMatch, MESH_GATEWAY_MATCH_FIELDS)
MESH_MESSAGE_TABLE(UrlRewrite, MESH_URL_REWRITE_FIELDS)
MESH_MESSAGE_TABLE(RetryFilter, MESH_RETRY_FILTER_FIELDS)
MESH_MESSAGE_TABLE(TimeoutFilter, MESH_TIMEOUT_FILTER_FIELDS)
MESH_MESSAGE_TABLE(GatewayFilters, MESH_GATEWAY_FILTERS_FIELDS)
MESH_MESSAGE_TABLE(ResponseFilters, MESH_RESPONSE_FILTERS_FIELDS)
MESH_MESSAGE_TABLE(GatewayBackend, MESH_GATEWAY_BACKEND_FIELDS)
MESH_MESSAGE_TABLE(GatewayRule, MESH_GATEWAY_RULE_FIELDS)

namespace {

void backend_name_faults(const std::string& field, const std::string& name, Faults& faults) {
  const ServiceKey key = ServiceKey::parse(name);
  if (!is_dns_label(key.peer) || !is_dns_label(key.name)) return faults.name(field, name);
  faults.add("{0} cannot name a peer's service; write {1}-{2}, and apply "
             "{{kind: service-resolver, name: {1}-{2}, redirect: {{service: {1}, peer: {2}}}}}",
             field, key.name, key.peer);
}

// The value if the test is of this kind. An empty one is missed by check_http_match().
std::string value_if(const ValueMatch& test, MatchKind kind) { return test.match == kind ? test.value : std::string(); }

HttpMatch http_match_of(const GatewayMatch& match) {
  HttpMatch out;
  out.path_exact = value_if(match.path, MatchKind::Exact);
  out.path_prefix = match.path == ValueMatch{} ? "/" : value_if(match.path, MatchKind::Prefix);
  out.path_regex = value_if(match.path, MatchKind::Regex);
  if (!match.method.empty()) out.methods = {match.method};
  for (const ValueMatch& test : match.headers)
    out.header.push_back({.name = test.name, .present = test.match == MatchKind::Present, .exact = value_if(test, MatchKind::Exact), .prefix = value_if(test, MatchKind::Prefix),
                          .suffix = value_if(test, MatchKind::Suffix), .regex = value_if(test, MatchKind::Regex)});
  for (const ValueMatch& test : match.query)
    out.query_param.push_back({.name = test.name, .present = test.match == MatchKind::Present, .exact = value_if(test, MatchKind::Exact), .regex = value_if(test, MatchKind::Regex)});
  return out;
}

void api_listener_faults(const std::string& at, const GatewayListener& listener, Faults& faults) {
  faults.name(at + ".Name", listener.name);
  if (!listener.hostname.empty()) host_faults(at + ".Hostname", {listener.hostname}, faults);
  if (!listener.hostname.empty() && listener.protocol == Protocol::Tcp) faults.add("{}.Hostname requires Protocol http", at);
  if (!listener.services.empty()) faults.add("{}: attach services to an api-gateway with an http-route or tcp-route", at);
  if (listener.tls.enabled) faults.add("{}.TLS: an api-gateway listener enables TLS through Certificates or ACME", at);
  faults.at_most(at + ".TLS.Certificates", listener.tls.certificates.size(), kListenerCertificatesMax);
  for (const EntryReference& certificate : listener.tls.certificates) faults.name(at + ".TLS.Certificates.Name", certificate.name);
}

void delegation_faults(const std::string& at, ConfigKind kind, const GatewayListener& listener, Faults& faults) {
  if (listener.delegations.empty()) return;
  if (kind != ConfigKind::ApiGateway || listener.protocol == Protocol::Tcp) faults.add("{} requires an api-gateway listener with Protocol http", at);
  faults.at_most(at, listener.delegations.size(), kListenerDelegationsMax);
  for (const HostDelegation& one : listener.delegations) {
    if (one.hostname.empty()) faults.add("{}.Hostname is missing", at);
    else host_faults(at + ".Hostname", {one.hostname}, faults);
    if (one.service_prefix.empty() || !is_mesh_name(one.service_prefix + 'x'))
      faults.add("{}.ServicePrefix must be the start of a service name, such as shop-, not '{}'", at, one.service_prefix.substr(0, 64));
    faults.at_most(at + ".Providers", one.providers.size(), kJwtProvidersMax);
    for (const std::string& provider : one.providers) faults.name(at + ".Providers", provider);
  }
}

void ingress_listener_faults(const std::string& at, const GatewayListener& listener, Faults& faults) {
  if (!listener.name.empty() || !listener.hostname.empty() || !listener.tls.certificates.empty()) faults.add("{}: Name, Hostname and Certificates are valid only in an api-gateway", at);
  if (listener.services.empty()) faults.add("{}.Services is missing", at);
  faults.at_most(at + ".Services", listener.services.size(), listener.protocol == Protocol::Tcp ? 1 : kGatewayServicesMax);
  std::set<std::string> taken;
  for (std::size_t i = 0; i < std::min(listener.services.size(), kGatewayServicesMax); ++i) {
    const IngressService& service = listener.services[i];
    const std::string field = fmt::format("{}.Services[{}]", at, i);
    if (service.name != kAnyService) backend_name_faults(field + ".Name", service.name, faults);
    else if (listener.protocol == Protocol::Tcp) faults.add("{}: the service * requires Protocol http, http2 or grpc", field);
    else if (!service.hosts.empty()) faults.add("{}: the service * cannot have Hosts; each service is reached as NAME.ingress.*", field);
    const bool needs_http = !service.hosts.empty() || service.request_headers != HeaderChanges{} || service.response_headers != HeaderChanges{};
    if (listener.protocol == Protocol::Tcp && needs_http) faults.add("{}: Hosts and headers require Protocol http", field);
    ListOf<std::string> named = service.hosts;
    std::erase(named, "*");
    host_faults(field + ".Hosts", named, faults);
    for (const std::string& host : hosts_of(service))
      if (!taken.insert(fold_name(host)).second) faults.add("{}: the host {} is given twice", field, host.substr(0, 64));
    header_faults(field + ".RequestHeaders", service.request_headers, faults);
    header_faults(field + ".ResponseHeaders", service.response_headers, faults);
    passive_check_faults(field, service.passive_health_check, faults);
  }
}

bool is_supported_suite(std::string_view name) {
  for (const std::string_view key : {"ECDSA", "RSA"})
    for (const std::string_view cipher : {"AES_128_GCM_SHA256", "AES_256_GCM_SHA384", "CHACHA20_POLY1305_SHA256"})
      if (name == fmt::format("TLS_ECDHE_{}_WITH_{}", key, cipher)) return true;
  return false;
}

void tls_parameter_faults(const std::string& at, const DirectionalTls& tls, Faults& faults) {
  if (tls.max_version == EntryTlsVersion::V10 || tls.max_version == EntryTlsVersion::V11)
    faults.add("{}: the maximum version {} is not supported; use TLSv1_2 or TLSv1_3", at, enum_text(tls.max_version));
  else if (tls.max_version != EntryTlsVersion::Auto && tls.min_version > tls.max_version)
    faults.add("{}: the minimum version {} is above the maximum {}", at, enum_text(tls.min_version), enum_text(tls.max_version));
  const ListOf<std::string>& suites = tls.cipher_suites;
  if (suites.size() > kCipherSuitesMax) return faults.at_most(at + ".CipherSuites", suites.size(), kCipherSuitesMax);
  if (!suites.empty() && std::ranges::none_of(suites, is_supported_suite))
    faults.add("{}.CipherSuites has no supported suite; add one with ECDHE and AES-GCM or ChaCha20, such as TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", at);
}

bool may_share_a_port(const GatewayListener& a, const GatewayListener& b) {
  return a.protocol != Protocol::Tcp && b.protocol != Protocol::Tcp && terminates_tls(a) == terminates_tls(b) && !same_name(a.hostname, b.hostname);
}

void parent_faults(const ConfigEntry& entry, Faults& faults) {
  if (entry.parents.empty()) faults.add("Parents is missing: specify the api-gateway to attach the route to");
  faults.at_most("Parents", entry.parents.size(), kGatewayParentsMax);
  for (const EntryReference& parent : entry.parents) {
    faults.name("Parents.Name", parent.name);
    if (!parent.kind.empty() && parent.kind != enum_text(ConfigKind::ApiGateway)) faults.add("Parents.Kind must be api-gateway, not {}", parent.kind.substr(0, 64));
  }
}

void filter_faults(const std::string& at, const GatewayFilters& filters, const ResponseFilters& response, Faults& faults) {
  for (const auto& [field, all] : {std::pair(at + ".Filters.Headers", &filters.headers), std::pair(at + ".ResponseFilters.Headers", &response.headers)}) {
    faults.at_most(field, all->size(), kGatewayFiltersMax);
    for (const HeaderChanges& changes : *all) header_faults(field, changes, faults);
  }
  if (!filters.url_rewrite.path.empty()) path_faults(at + ".Filters.URLRewrite.Path", filters.url_rewrite.path, faults);
  const RouteDestination to = route_of({.filters = filters}, {}, {}).destination;
  retry_faults(at + ".Filters.RetryFilter", to, faults);
  time_faults(at + ".Filters.TimeoutFilter", to, faults);
  api_key_faults(at + ".Filters", filters.api_key, faults);
  route_filter_faults(at + ".Filters", to, faults);
}

void redirect_rule_faults(const std::string& at, const GatewayRule& rule, Faults& faults) {
  const GatewayFilters& filters = rule.filters;
  if (!rule.services.empty()) faults.add("{}: Services and RequestRedirect are mutually exclusive", at);
  if (filters != GatewayFilters{.request_redirect = filters.request_redirect, .cors = filters.cors})
    faults.add("{}: only CORS and ResponseFilters can be combined with RequestRedirect", at);
  // PrefixRewrite works with every match but a regular expression.
  const auto regex = std::ranges::find(rule.matches, MatchKind::Regex, [](const GatewayMatch& match) { return match.path.match; });
  redirect_faults(at + ".Filters.RequestRedirect", *filters.request_redirect, http_match_of(regex == rule.matches.end() ? GatewayMatch{} : *regex), faults);
}

void rule_faults(const std::string& at, const GatewayRule& rule, Faults& faults) {
  if (rule.filters.request_redirect) redirect_rule_faults(at, rule, faults);
  else if (rule.services.empty()) faults.add("{}.Services is missing", at);
  faults.at_most(at + ".Services", rule.services.size(), kGatewayServicesMax);
  faults.at_most(at + ".Matches", rule.matches.size(), kGatewayMatchesMax);
  if (rule.services.size() > kGatewayServicesMax || rule.matches.size() > kGatewayMatchesMax) return;
  filter_faults(at, rule.filters, rule.response_filters, faults);
  for (const GatewayBackend& backend : rule.services) {
    backend_name_faults(at + ".Services.Name", backend.name, faults);
    if (!backend.consumers.empty()) faults.add("{}.Services.Consumers is valid only in exported-services", at);
    else if (backend != GatewayBackend{backend.name, backend.weight, backend.filters, backend.response_filters})
      faults.add("{}.Services: TLS and Host settings are valid only in a terminating-gateway", at);
    if (backend.filters.cors || backend.filters.request_redirect) faults.add("{}.Services: move CORS and RequestRedirect to the rule's Filters", at);
    filter_faults(at + ".Services", backend.filters, backend.response_filters, faults);
  }
  const bool rewrites = !rule.filters.url_rewrite.path.empty() || std::ranges::any_of(rule.services, [](const GatewayBackend& one) { return !one.filters.url_rewrite.path.empty(); });
  for (const GatewayMatch& match : rule.matches) {
    const HttpMatch http = http_match_of(match);
    if (http.path_exact.empty() && http.path_prefix.empty() && http.path_regex.empty()) faults.add("{}.Matches.Path needs a Value, and exact, prefix or regex as its Match", at);
    else if (const Status fault = check_http_match(http); !fault.ok()) faults.add("{}.Matches: {}", at, fault.error().message);
    else if (rewrites && !http.path_regex.empty()) faults.add("{}: URLRewrite needs an exact path or a prefix to replace", at);
  }
}

void linked_service_faults(const std::string& at, const GatewayBackend& link, Faults& faults) {
  if (link.name != kAnyService) faults.name(at + ".Name", link.name);
  if (link.weight != 0 || link.filters != GatewayFilters{} || link.response_filters != ResponseFilters{})
    faults.add("{}: Weight and filters are valid only in an http-route", at);
  if (link.cert_file.empty() != link.key_file.empty()) faults.add("{} needs both CertFile and KeyFile", at);
  if (link.ca_file.empty() && !(link.cert_file.empty() && link.sni.empty()))
    faults.add("{}: SNI and CertFile require CAFile; without it the connection is not encrypted", at);
  if (!link.sni.empty() && !is_dns_name(link.sni)) faults.add("{}.SNI is not a valid host name", at);
  for (const std::string* path : {&link.ca_file, &link.cert_file, &link.key_file})
    if (const auto fault = text_fault(*path, kServiceMetaValueMax); !fault.empty())
      faults.add("{}: a file name {}", at, fault);
}

}  // namespace

void listener_faults(const ConfigEntry& entry, Faults& faults) {
  const ListOf<GatewayListener>& all = entry.listeners;
  faults.at_most("Listeners", all.size(), kGatewayListenersMax);
  for (std::size_t i = 0; i < std::min(all.size(), kGatewayListenersMax); ++i) {
    const std::string at = fmt::format("Listeners[{}]", i);
    if (all[i].port == 0) faults.add("{}.Port is missing", at);
    entry.kind == ConfigKind::ApiGateway ? api_listener_faults(at, all[i], faults) : ingress_listener_faults(at, all[i], faults);
    delegation_faults(at + ".Delegations", entry.kind, all[i], faults);
    acme_listener_faults(at, entry, all[i], faults);
    const DirectionalTls tls = tls_parameters(entry, all[i]);
    tls_parameter_faults(at + ".TLS", tls, faults);
    if (const auto& limits = all[i].client_limits) {
      client_limits_faults(at + ".ClientLimits", *limits, faults);
      if (limits->requests_per_second != 0 && all[i].protocol == Protocol::Tcp) faults.add("{}.ClientLimits.RequestsPerSecond requires Protocol http", at);
    }
    for (std::size_t before = 0; before < i; ++before) {
      if (all[i].port == all[before].port && tls != tls_parameters(entry, all[before]))
        faults.add("{} shares its Port with Listeners[{}], so they need the same TLS versions and cipher suites", at, before);
      if (all[i].port == all[before].port && all[i].client_limits != all[before].client_limits)
        faults.add("{} shares its Port with Listeners[{}], so they need the same ClientLimits", at, before);
      if (!all[i].name.empty() && same_name(all[i].name, all[before].name)) faults.add("{} has the same Name as Listeners[{}]", at, before);
      if (all[i].port == all[before].port && !may_share_a_port(all[i], all[before]))
        faults.add("{} has the same Port as Listeners[{}]; to share a port, listeners must use http, differ in Hostname, and either all or none use TLS", at, before);
    }
  }
  if (!entry.tls.certificates.empty()) faults.add("TLS.Certificates is valid only in api-gateway listeners");
  faults.at_most("Hosts of listeners with TLS", tls_hosts_of(entry).size(), kGatewayTlsHostsMax);
  if (entry.defaults) passive_check_faults("Defaults", entry.defaults->passive_health_check, faults);
}

void terminating_gateway_faults(const ConfigEntry& entry, Faults& faults) {
  faults.at_most("Services", entry.services.size(), kLinkedServicesMax);
  std::set<std::string> names;
  for (std::size_t i = 0; i < std::min(entry.services.size(), kLinkedServicesMax); ++i) {
    const GatewayBackend& link = entry.services[i];
    linked_service_faults(fmt::format("Services[{}]", i), link, faults);
    if (!names.insert(fold_name(link.name)).second)
      faults.add("Services: {} is listed twice", link.name.substr(0, 64));
  }
}

// The leader parses the certificate and checks the key (server/auth/gateway_key_service.h).
void inline_certificate_faults(const ConfigEntry& entry, Faults& faults) {
  if (entry.name.size() > kCertificateNameMax) faults.add("Name exceeds {} bytes", kCertificateNameMax);
  if (entry.certificate.empty()) faults.add("Certificate is missing");
  if (entry.certificate.find("PRIVATE KEY") != std::string::npos)
    faults.add("Certificate contains a private key, which readers could see; move it to PrivateKey");
}

void gateway_route_faults(const ConfigEntry& entry, Faults& faults) {
  parent_faults(entry, faults);
  host_faults("Hostnames", entry.hostnames, faults);
  faults.at_most("Rules", entry.rules.size(), kRoutesMax);
  for (std::size_t i = 0; i < std::min(entry.rules.size(), kRoutesMax); ++i) rule_faults(fmt::format("Rules[{}]", i), entry.rules[i], faults);
  if (entry.kind != ConfigKind::TcpRoute) return;
  if (entry.services.size() != 1 || entry.services.front() != GatewayBackend{.name = entry.services.front().name}) faults.add("Services of a tcp-route must list one service, with only its Name");
  else backend_name_faults("Services.Name", entry.services.front().name, faults);
}

ListOf<GatewayMatch> matches_of(const GatewayRule& rule) { return rule.matches.empty() ? ListOf<GatewayMatch>(1) : rule.matches; }

ServiceRoute route_of(const GatewayRule& rule, const GatewayMatch& match, const GatewayBackend& backend) {
  const auto own_or_rules = [&]<class Filter>(Filter GatewayFilters::*filter) -> const Filter& { return backend.filters.*filter != Filter{} ? backend.filters.*filter : rule.filters.*filter; };
  const RetryFilter& retry = own_or_rules(&GatewayFilters::retry_filter);
  const TimeoutFilter& time = own_or_rules(&GatewayFilters::timeout_filter);
  ServiceRoute route{.match = {.http = http_match_of(match)},
          .destination = {.service = backend.name,
                          .prefix_rewrite = own_or_rules(&GatewayFilters::url_rewrite).path,
                          .request_timeout = time.request_timeout,
                          .num_retries = retry.num_retries,
                          .retry_on_connect_failure = retry.retry_on_connect_failure,
                          .retry_on_status_codes = retry.retry_on_status_codes,
                          .retry_on = retry.retry_on,
                          .idle_timeout = time.idle_timeout}};
  route.destination.request_redirect = rule.filters.request_redirect.value_or(RequestRedirect{});
  copy_route_filters(rule.filters, route.destination);
  copy_route_filters(backend.filters, route.destination);
  // Express and ASP.NET serve /ADMIN as /admin, so it must not fall through to an open rule.
  route.match.http.case_insensitive = route.destination.login || route.destination.api_key;
  return route;
}

bool enables_tls(const ConfigEntry& gateway, const GatewayListener& listener) { return gateway.tls.enabled || listener.tls.enabled; }

bool enables_tls(const ConfigEntry& gateway) { return std::ranges::any_of(gateway.listeners, [&](const GatewayListener& one) { return enables_tls(gateway, one); }); }

DirectionalTls tls_parameters(const ConfigEntry& gateway, const GatewayListener& listener) {
  const auto inherited = [&]<class T>(T GatewayTls::*field) { return listener.tls.*field != T{} ? listener.tls.*field : gateway.tls.*field; };
  return {inherited(&GatewayTls::min_version), inherited(&GatewayTls::max_version), inherited(&GatewayTls::cipher_suites)};
}

bool has_wildcard(const GatewayListener& listener) { return std::ranges::count(listener.services, kAnyService, &IngressService::name) != 0; }

ListOf<std::string> hosts_of(const IngressService& service) { return service.hosts.empty() ? ListOf<std::string>{service.name + ".ingress.*"} : service.hosts; }

std::vector<std::string> tls_hosts_of(const ConfigEntry& gateway) {
  std::set<std::string> hosts;
  for (const GatewayListener& listener : gateway.listeners) {
    if (!enables_tls(gateway, listener)) continue;
    for (const IngressService& service : listener.services)
      for (const std::string& host : service.hosts) hosts.insert(fold_name(host));
  }
  hosts.erase("*");
  return {hosts.begin(), hosts.end()};
}

}  // namespace mesh::model
