#include "model/acl/entry_permit.h"

#include <algorithm>

#include "model/acl/chain_guard.h"
#include "model/acl/delegation.h"
#include "model/acl/entry_claims.h"
#include "model/acl/permit.h"
#include "model/policy/login_routes.h"

namespace mesh::model {
namespace {

// Such an entry decides which hosts receive or use a private key, even if the key is written later.
bool directs_keys(const ConfigEntry& entry) {
  for (const GatewayListener& listener : entry.listeners) {
    if (listener.tls.acme) return true;
    for (const EntryReference& reference : listener.tls.certificates)
      if (reference.kind == enum_text(ConfigKind::InlineCertificate)) return true;
    for (const HostDelegation& delegation : listener.delegations)
      if (!delegation.providers.empty()) return true;
  }
  if (entry.oidc || !login_providers_of(entry).empty()) return true;
  return enables_tls(entry) || has_trait(entry.kind, kDirectsKeys);
}

std::set<std::string> protected_backends(const ConfigEntry& route) {
  const auto protects = [](const GatewayFilters& filters) { return filters.login || filters.api_key; };
  std::set<std::string> names;
  for (const GatewayRule& rule : route.rules)
    for (const GatewayBackend& backend : rule.services)
      if (protects(rule.filters) || protects(backend.filters)) names.insert(fold_name(backend.name));
  return names;
}

bool has_ingress_to_writer(const Rights& rights, const Catalog& catalog, std::string_view gateway) {
  std::set<std::string> services;
  for (const InstanceView& view : catalog.instances_of(gateway))
    services.merge(host_ingress_services(*view.instance));
  return std::ranges::any_of(reachable_services(catalog, std::move(services)), [&](const std::string& name) {
    return rights.allows(to_write(AclResource::Service, name));
  });
}

// A gateway's service may also have a host-defined ingress. Agents up to 0.3.0 follow its service's whole
// chain with the gateway's identity, but without the filters of any route.
Status permit_ingress_targets(Rights& rights, const Catalog& catalog, const std::set<std::string>& targets) {
  if (targets.empty() || catalog.is_partial()) return {};  // the leader has every instance
  std::set<std::string> gateways, guarded;
  for (const ConfigEntry* gateway : catalog.config_entries(ConfigKind::ApiGateway))
    if (has_ingress_to_writer(rights, catalog, gateway->name)) gateways.insert(fold_name(gateway->name));
  if (gateways.empty()) return {};
  for (const ConfigEntry* route : catalog.config_entries(ConfigKind::HttpRoute))
    for (const EntryReference& parent : route->parents)
      if (gateways.contains(fold_name(parent.name))) guarded.merge(protected_backends(*route));
  guarded = reachable_services(catalog, std::move(guarded));
  for (const std::string& name : reachable_services(catalog, targets))
    if (guarded.contains(name)) MESH_TRY_STATUS(rights.require(to_write(AclResource::Service, name)));
  return {};
}

// Guards the services that no route names, but that a backend with a login or key leads to. A gateway cannot
// always tell whether a second chain to one of them is the owner's.
Status permit_chain_targets(Rights& rights, const Catalog& catalog, std::set<std::string> targets) {
  if (targets.empty()) return {};
  std::set<std::string> named, services;
  for (const ConfigEntry* route : catalog.config_entries(ConfigKind::HttpRoute)) {
    named.merge(claimed_names(*route, EntryClaim::Kind::Backend));
    services.merge(protected_backends(*route));
  }
  services = reachable_services(catalog, std::move(services));
  for (const std::string& name : named) targets.erase(name);
  for (const std::string& name : reachable_services(catalog, std::move(targets)))
    if (services.contains(name) && !named.contains(name))
      MESH_TRY_STATUS(rights.require(to_write(AclResource::Service, name)));
  return {};
}

bool uses_port(const ServiceInstance& instance, std::uint16_t port) {
  const auto has_port = [port](const std::string& bind) { return bind.ends_with(fmt::format(":{}", port)); };
  return std::ranges::count(instance.ports, port, &ServicePort::port) != 0 ||
         std::ranges::any_of(instance.upstreams, has_port, &Upstream::bind) ||
         std::ranges::any_of(instance.ingress, has_port, &Ingress::bind);
}

// Requests to a local authorizer bypass intentions. A service without instances may start on any host.
Status permit_authorizer_ports(Rights& rights, const Catalog& catalog, const std::string& service,
                               const std::set<std::uint16_t>& ports) {
  if (ports.empty() || catalog.is_partial()) return {};  // the leader has every instance
  std::set<const Node*> hosts;
  for (const InstanceView& view : catalog.instances_of(service)) hosts.insert(view.node);
  for (const Node* node : catalog.nodes()) {
    if (!hosts.empty() && !hosts.contains(node)) continue;
    for (const ServiceInstance* instance : catalog.instances_on(node->id))
      for (const std::uint16_t port : ports)
        if (uses_port(*instance, port))
          MESH_TRY_STATUS(rights.require(to_write(AclResource::Service, instance->name)));
  }
  return {};
}

Status permit_new_claims(Rights& rights, const Catalog& catalog, const ConfigEntry& entry,
                         const ConfigEntry* stored) {
  const std::set<EntryClaim> held = stored == nullptr ? std::set<EntryClaim>() : claims_of(*stored);
  std::set<std::string> targets, routed;
  std::set<std::uint16_t> ports;
  for (const EntryClaim& claim : claims_of(entry)) {
    const Need read = to_read(AclResource::Service, claim.name),
               write = to_write(AclResource::Service, claim.name);
    if (claim.kind == EntryClaim::Kind::Target && entry.kind != ConfigKind::ServiceDefaults)
      MESH_TRY_STATUS(rights.require_if_migrated(read));
    if (held.contains(claim)) continue;
    switch (claim.kind) {
      case EntryClaim::Kind::Target:
        MESH_TRY_STATUS(rights.require(read));
        if (entry.kind != ConfigKind::ServiceDefaults) routed.insert(claim.name);
        if (rights.allows(write) ||
            (entry.kind != ConfigKind::ServiceSplitter && entry.kind != ConfigKind::ServiceResolver))
          break;
        targets.insert(claim.name);
        break;
      case EntryClaim::Kind::LocalPort:
        if (const auto port = authorizer_port(claim.name); port.ok()) ports.insert(*port);
        break;
      case EntryClaim::Kind::Contract:
        MESH_TRY_STATUS(rights.require(need_of(ConfigKind::OpenApi, claim.name, AclAccess::Read)));
        break;
      case EntryClaim::Kind::Header:
        if (is_identity_header(claim.name))
          return error(Code::Denied, "a delegated route cannot set the identity header {}", claim.name);
        break;
      case EntryClaim::Kind::Backend:
      case EntryClaim::Kind::Host:
      case EntryClaim::Kind::Provider:
        break;  // check_route_owner() covers them, new or not
    }
  }
  MESH_TRY_STATUS(permit_ingress_targets(rights, catalog, routed));
  MESH_TRY_STATUS(permit_chain_targets(rights, catalog, std::move(targets)));
  return permit_authorizer_ports(rights, catalog, entry.name, ports);
}

// `next` is null for a deletion.
Status check_delegated_write(Rights rights, const Catalog& catalog, const ConfigEntry* stored,
                             const ConfigEntry* next) {
  if (stored != nullptr && !check_route_owner(rights, catalog, *stored).ok())
    return error(Code::Denied, "the existing http-route {} has another owner", stored->name);
  if (next == nullptr) return {};
  const auto routing = [](const ConfigEntry& route) {
    return std::tie(route.parents, route.hostnames, route.rules);
  };
  if (stored != nullptr && routing(*stored) == routing(*next)) return {};
  MESH_TRY_STATUS(check_route_owner(rights, catalog, *next));
  MESH_TRY_STATUS(check_route_conflicts(rights, catalog, *next));
  return permit_new_claims(rights, catalog, *next, stored);
}

Status permit_route_write(Rights& rights, const Catalog& catalog, const Need& need, const ConfigEntry* stored,
                          const ConfigEntry* next) {
  if (rights.allows(by_rule(need)) || !is_delegate(rights, catalog)) return rights.require(need);
  const Status delegated = check_delegated_write(rights, catalog, stored, next);
  if (delegated.ok() || rights.require(need).ok()) return {};
  if (is_permission_denial(delegated.error().cause)) return delegated.error();
  return error(Code::Denied,
               "Permission denied: {}; change the route or the listener's Delegations, or use a token with "
               "'mesh:write'",
               delegated.error().message);
}

}  // namespace

Status permit_entry_put(Rights& rights, const Catalog& catalog, const ConfigEntry& entry) {
  if (rights.is_unrestricted()) return {};
  Need need = need_of(entry.kind, entry.name, AclAccess::Write);
  need.by_rule = directs_keys(entry);
  const ConfigEntry* stored = catalog.config_entry(entry.kind, entry.name);
  if (entry.kind == ConfigKind::HttpRoute) return permit_route_write(rights, catalog, need, stored, &entry);
  MESH_TRY_STATUS(rights.require(need));
  return has_trait(entry.kind, kPerService) ? permit_new_claims(rights, catalog, entry, stored) : Status();
}

Status permit_entry_delete(Rights& rights, const Catalog& catalog, ConfigKind kind, std::string_view name) {
  const Need need = need_of(kind, name, AclAccess::Write);
  if (kind != ConfigKind::HttpRoute) return rights.require(need);
  return permit_route_write(rights, catalog, need, catalog.config_entry(kind, name), nullptr);
}

}  // namespace mesh::model
