#include "model/acl/entry_claims.h"

#include "model/names.h"

namespace mesh::model {
namespace {

class EntryClaimList {
 public:
  explicit EntryClaimList(const ConfigEntry& entry) {
    add_chain(entry);
    if (entry.openapi) add(Kind::Contract, entry.openapi->name);
    for (const EnvoyExtension& extension : entry.envoy_extensions) {
      const auto& authorizer = extension.arguments.config.http_service;
      if (!authorizer) continue;
      const Bytes use = authorizer->path_prefix + encode(authorizer->authorization_request);
      add(Kind::Target, authorizer->target.service.name, use);
      add(Kind::LocalPort, authorizer->target.uri, use);
    }
    for (const std::string& host : entry.hostnames) add(Kind::Host, host);
    for (const GatewayRule& rule : entry.rules) {
      add_filters(rule.filters);
      for (const GatewayBackend& backend : rule.services) {
        add(Kind::Backend, backend.name);
        add_filters(backend.filters);
      }
    }
  }

  std::set<EntryClaim> claims;

 private:
  using Kind = EntryClaim::Kind;

  void add(Kind kind, std::string_view name, Bytes use = {}) {
    if (!name.empty()) claims.insert({kind, fold_name(name), std::move(use)});
  }

  void add_chain(const ConfigEntry& entry) {
    for (const ServiceRoute& route : entry.routes) {
      const RouteDestination& to = route.destination;
      const Bytes use = encode(ServiceRoute{route.match,
                                            {.service_subset = to.service_subset,
                                             .prefix_rewrite = to.prefix_rewrite,
                                             .request_headers = to.request_headers,
                                             .request_mirror = to.request_mirror}});
      add(Kind::Target, to.service, use);
      add(Kind::Target, to.request_mirror.service, use);
      if (to.openapi) add(Kind::Contract, to.openapi->name);
    }
    for (const ServiceSplit& split : entry.splits)
      add(Kind::Target, split.service, split.service_subset + encode(split.request_headers));
    add(Kind::Target, entry.redirect.service, "redirect" + encode(entry.redirect));
    for (const auto& [subset, failover] : entry.failover) {
      add(Kind::Target, failover.service, encode(failover));
      for (const ServiceTarget& target : failover.targets) add(Kind::Target, target.service, encode(target));
    }
  }

  void add_filters(const GatewayFilters& filters) {
    if (filters.login) add(Kind::Provider, filters.login->provider);
    if (filters.api_key) add(Kind::Provider, filters.api_key->provider);
    if (filters.openapi) add(Kind::Contract, filters.openapi->name);
    for (const HeaderChanges& changes : filters.headers)
      for (const auto* headers : {&changes.set, &changes.add})
        for (const auto& [name, value] : *headers) add(Kind::Header, name, value);
  }
};

}  // namespace

std::set<EntryClaim> claims_of(const ConfigEntry& entry) { return EntryClaimList(entry).claims; }

std::set<std::string> claimed_names(const ConfigEntry& entry, EntryClaim::Kind kind) {
  std::set<std::string> names;
  for (const EntryClaim& claim : claims_of(entry))
    if (claim.kind == kind) names.insert(claim.name);
  return names;
}

std::set<std::string> reachable_services(const Catalog& catalog, std::set<std::string> services) {
  std::vector<std::string_view> pending(services.begin(), services.end());
  while (!pending.empty()) {
    const std::string_view service = pending.back();
    pending.pop_back();
    for (const ConfigKind kind : {ConfigKind::ServiceSplitter, ConfigKind::ServiceResolver})
      if (const ConfigEntry* entry = catalog.config_entry(kind, service))
        for (const std::string& target : claimed_names(*entry, EntryClaim::Kind::Target))
          if (const auto [added, fresh] = services.insert(target); fresh) pending.emplace_back(*added);
  }
  return services;
}

}  // namespace mesh::model
