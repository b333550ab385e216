#include "model/plan/route_warnings.h"

#include <algorithm>
#include <set>

#include "model/acl/chain_guard.h"
#include "model/acl/entry_claims.h"
#include "model/names.h"
#include "model/openapi/uses.h"
#include "model/plan/open_rules.h"
#include "model/policy/ext_authz.h"
#include "model/policy/login_routes.h"
#include "model/routing/gateway.h"

namespace mesh::model {
namespace {

void warn_of_missing_providers(const Catalog& catalog, const ConfigEntry& route,
                               std::set<std::string>& warnings) {
  std::set<std::string> providers = claimed_names(route, EntryClaim::Kind::Provider);
  // A team may use the providers of its delegation, but cannot read them.
  for (const RouteSite& site : route_sites(catalog, route))
    for (const HostDelegation* delegation : delegations_of(site))
      for (const std::string& provider : delegation->providers) providers.erase(fold_name(provider));
  for (const std::string& provider : providers)
    if (catalog.config_entry(ConfigKind::JwtProvider, provider) == nullptr)
      warnings.insert(
          fmt::format("{} names the jwt-provider {}, which was not found; its rules reject requests until "
                      "you create the provider or correct the name",
                      config_name(route.kind, route.name), provider));
}

void warn_of_hidden_rules(const std::string& listener, const RouteChain& site,
                          std::set<std::string>& warnings) {
  for (const RouteChain::Rule& rule : site.rules()) {
    if (std::ranges::none_of(rule.shares, authenticates)) continue;
    const auto first = std::ranges::find_if(site.rules(), [&](const RouteChain::Rule& other) {
      return other.route->match.http == rule.route->match.http;
    });
    const std::string& hidden = rule.shares.front().way->told;
    const std::string& winner = first->shares.front().way->told;
    if (winner != hidden)
      warnings.insert(
          fmt::format("the Login or APIKey of {} has no effect where {} has the same match; change a match "
                      "or the Hostnames (see 'meshctl routes show {}')",
                      hidden, winner, listener));
  }
}

void warn_of_unmatched_apis(const Catalog& after, std::span<const EntryChange> changes,
                            const std::set<std::string>& changed, std::set<std::string>& warnings) {
  const auto key = [](const ConfigEntry& entry) { return config_name(entry.kind, fold_name(entry.name)); };
  std::set<std::string> moved;
  for (const EntryChange& change : changes)
    for (const std::string& line : change.lines)
      if (change.kind == PolicyChange::Kind::Changed && line.starts_with("+ Contract.BasePaths"))
        moved.insert(key(change.entry));
  std::set<std::pair<const ConfigEntry*, const ConfigEntry*>> seen;
  for (const ContractUse& use : contract_uses(after)) {
    if (use.route->kind == ConfigKind::ServiceDefaults) continue;  // it matches no paths
    const ConfigEntry* api = after.config_entry(ConfigKind::OpenApi, use.filter->name);
    if (api == nullptr || !api->contract || !seen.emplace(use.route, api).second) continue;
    if (changed.contains(key(*api)) || changed.contains(key(*use.route)))
      warn_of_base_paths(*use.route, *api, moved.contains(key(*api)), warnings);
  }
}

}  // namespace

bool has_authorizer(const EntryChange& change) {
  return change.kind != PolicyChange::Kind::Deleted && ext_authz_of(change.entry) != nullptr;
}

std::vector<std::string> audited_authorizer_warnings(std::span<const EntryChange> changes,
                                                     std::span<const Intention> intentions) {
  std::vector<std::string> warnings;
  for (const EntryChange& change : changes) {
    if (!has_authorizer(change)) continue;
    const auto names_it = [&](const Intention& rule) {
      return same_name(rule.destination, change.entry.name);
    };
    const bool hides_wildcards = std::ranges::any_of(
        intentions, [&](const Intention& rule) { return names_it(rule) && rule.source == kAnyService; });
    for (const Intention& rule : intentions)
      if (rule.audit && (names_it(rule) || (rule.destination == kAnyService && !hides_wildcards)))
        warnings.push_back(
            fmt::format("the audit rule {} -> {} admits requests even if the external authorizer denies them",
                        rule.source, rule.destination));
  }
  return warnings;
}

std::vector<std::string> route_warnings(const Catalog& after, std::span<const EntryChange> changes) {
  std::set<std::string> warnings;
  std::set<std::string> gateways;
  std::set<std::string> changed;  // by config_name()
  for (const EntryChange& change : changes) {
    if (change.kind == PolicyChange::Kind::Deleted) continue;
    const ConfigEntry& entry = change.entry;
    for (std::string& warning : waiting_route_warnings(after, entry)) warnings.insert(std::move(warning));
    changed.insert(config_name(entry.kind, fold_name(entry.name)));
    if (entry.kind == ConfigKind::ApiGateway) gateways.insert(fold_name(entry.name));
    if (entry.kind != ConfigKind::HttpRoute) continue;
    warn_of_missing_providers(after, entry, warnings);
    for (const EntryReference& parent : entry.parents) gateways.insert(fold_name(parent.name));
  }
  for (const std::string& gateway : gateways) {
    const auto is_changed = [&](std::string_view route) {
      return changed.contains(config_name(ConfigKind::ApiGateway, gateway)) ||
             changed.contains(config_name(ConfigKind::HttpRoute, fold_name(route)));
    };
    for (const GatewayPort& port : gateway_ports(after, gateway)) {
      if (!port.chain) continue;
      for (const RouteChain::Site& site : port.chain->sites())
        warn_of_hidden_rules(port.leads_to, *site.chain, warnings);
      warn_of_open_rules(*port.chain, is_changed, warnings);
    }
  }
  warn_of_unmatched_apis(after, changes, changed, warnings);
  return {warnings.begin(), warnings.end()};
}

}  // namespace mesh::model
