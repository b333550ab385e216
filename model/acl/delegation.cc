#include "model/acl/delegation.h"

#include <algorithm>

#include "model/acl/chain_guard.h"
#include "model/acl/entry_claims.h"
#include "model/acl/permit.h"

namespace mesh::model {
namespace {

bool holds_delegation(const Rights& rights, const HostDelegation& one) {
  return rights.allows(by_rule({AclResource::Service, AclAccess::Write, one.service_prefix, Need::Of::Some}));
}

bool delegates_to(const Rights& rights, const ConfigEntry& gateway) {
  for (const GatewayListener& listener : gateway.listeners)
    for (const HostDelegation& one : listener.delegations)
      if (holds_delegation(rights, one)) return true;
  return false;
}

Status check_site_owner(const RouteSite& site, const std::set<std::string>& backends,
                        const std::set<std::string>& providers) {
  const auto delegations = delegations_of(site);
  std::set<std::string> unlisted = providers;
  for (const std::string& backend : backends) {
    bool found = false;
    for (const HostDelegation* one : delegations) {
      if (!is_delegated(*one, backend)) continue;
      found = true;
      for (const std::string& provider : one->providers) unlisted.erase(fold_name(provider));
    }
    if (!found)
      return error(Code::Denied, "the listener {} of {} does not delegate {} to {}", site.listener->name,
                   site.gateway->name, site.host, backend);
  }
  if (unlisted.empty()) return {};
  return error(Code::Denied, "the delegation of {} does not list the provider {}", site.host,
               *unlisted.begin());
}

// Only the most specific host's routes serve a request, so a route also hides those of wider patterns. The
// operator has agreed to that for patterns wider than the delegation.
bool competes_for_host(const RouteSite& own, const std::string& delegated, const std::string& host) {
  return host_pattern_covers(own.host, host) ||
         (host_pattern_covers(host, own.host) && host_pattern_covers(delegated, host));
}

// Other teams' host names and route names stay free, even while they have no route.
Status check_other_delegations(const Rights& rights, const ConfigEntry& route, const RouteSite& site) {
  for (const HostDelegation& other : site.listener->delegations) {
    const bool takes_host = site.host.starts_with('*') && host_pattern_covers(site.host, other.hostname);
    if ((takes_host || is_delegated(other, route.name)) && !holds_delegation(rights, other))
      return error(Code::Denied, "{} is reserved for the services {}*",
                   takes_host ? other.hostname : "the name " + route.name, other.service_prefix);
  }
  return {};
}

}  // namespace

bool is_delegate(const Rights& rights, const Catalog& catalog) {
  return std::ranges::any_of(catalog.config_entries(ConfigKind::ApiGateway),
                             [&](const ConfigEntry* gateway) { return delegates_to(rights, *gateway); });
}

Status check_route_owner(const Rights& rights, const Catalog& catalog, const ConfigEntry& route) {
  if (route.hostnames.empty() || route.hostnames.size() > kRouteHostsMax ||
      route.parents.size() > kGatewayParentsMax)
    return error(Code::Denied, "a delegated route needs 1 to {} Hostnames and at most {} Parents",
                 kRouteHostsMax, kGatewayParentsMax);
  std::set<std::string> backends = claimed_names(route, EntryClaim::Kind::Backend);
  if (backends.empty()) backends.insert(fold_name(route.name));  // a route that only redirects
  for (const std::string& backend : backends)
    if (!rights.allows(by_rule(to_write(AclResource::Service, backend))))
      return error(Code::Denied, "the route needs 'service:write' on \"{}\"", backend);
  // A parent or host that has no effect yet would take effect unchecked later.
  for (const EntryReference& parent : route.parents)
    if (const Status bound = check_binding(catalog, route, parent); !bound.ok())
      return Error(Code::Denied, bound.error().message);
  std::set<std::string> hosts = claimed_names(route, EntryClaim::Kind::Host);
  const std::set<std::string> providers = claimed_names(route, EntryClaim::Kind::Provider);
  for (const RouteSite& site : route_sites(catalog, route)) {
    MESH_TRY_STATUS(check_site_owner(site, backends, providers));
    hosts.erase(site.host);
  }
  if (!hosts.empty()) return error(Code::Denied, "no listener of the route delegates {}", *hosts.begin());
  return {};
}

Status check_route_conflicts(const Rights& rights, const Catalog& catalog, const ConfigEntry& route) {
  std::vector<std::pair<RouteSite, std::string>> sites;  // with the delegation's host name
  for (const RouteSite& site : route_sites(catalog, route)) {
    MESH_TRY_STATUS(check_other_delegations(rights, route, site));
    sites.emplace_back(site, delegations_of(site).front()->hostname);
  }
  for (const ConfigEntry* other : catalog.config_entries(ConfigKind::HttpRoute)) {
    if (check_route_owner(rights, catalog, *other).ok()) continue;
    const std::set<std::string> backends = claimed_names(*other, EntryClaim::Kind::Backend);
    // On another port, the operator may redirect the host, or route it to the same team.
    const bool any_port = !std::ranges::all_of(backends, [&](const std::string& name) {
      return rights.allows(to_write(AclResource::Service, name));
    });
    for (const RouteSite& theirs : route_sites(catalog, *other))
      for (const auto& [own, delegated] : sites)
        if (own.gateway == theirs.gateway && (any_port || own.listener->port == theirs.listener->port) &&
            competes_for_host(own, delegated, theirs.host))
          return error(Code::Denied, "another owner's http-route {} serves {}", other->name, theirs.host);
  }
  return {};
}

Need need_to_read(const Rights& rights, const Catalog& catalog, ConfigKind kind, std::string_view name) {
  const Need need = need_of(kind, name, AclAccess::Read);
  if ((kind != ConfigKind::HttpRoute && kind != ConfigKind::ApiGateway) || rights.allows(need)) return need;
  const ConfigEntry* entry = catalog.config_entry(kind, name);
  const bool delegated =
      entry == nullptr ? is_delegate(rights, catalog)
                       : delegates_to(rights, *entry) || check_route_owner(rights, catalog, *entry).ok();
  return delegated ? Need{AclResource::Service, AclAccess::Write, {}, Need::Of::Some} : need;
}

}  // namespace mesh::model
