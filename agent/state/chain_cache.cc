#include "agent/state/chain_cache.h"

#include <algorithm>
#include <span>

#include "model/acl/entry_claims.h"
#include "model/names.h"
#include "model/policy/rule_source.h"
#include "model/routing/gateway.h"

namespace mesh::agent {
namespace {

// A chain uses only its own service's router, but the splitters and resolvers of all that it reaches.
constexpr std::array kSharedKinds{model::ConfigKind::ServiceSplitter, model::ConfigKind::ServiceResolver};

// Differs from the name of every service.
std::string group_reference(const std::string& group) {
  return group.empty() ? group : std::string(model::kSamenessGroupPrefix) + group;
}

// Every chain depends on the datacenter's name and on the default sameness group.
bool affects_all_chains(const model::Catalog& catalog, const model::Catalog& older) {
  const auto datacenter = [](const model::Catalog& of) {
    return of.cluster() == nullptr ? std::string_view() : of.cluster()->datacenter;
  };
  return datacenter(catalog) != datacenter(older) || model::default_failover_differs(catalog, older);
}

// A gateway's chains depend on the ClaimHeaders of such a provider.
bool has_login(const model::Catalog& catalog, const std::string& provider) {
  const model::ConfigEntry* entry = catalog.config_entry(model::ConfigKind::JwtProvider, provider);
  return entry != nullptr && entry->oidc;
}

// Must cover every reference that RouteChain::compile() follows.
std::set<std::string> referenced_services(const model::Catalog& catalog, const std::string& service,
                                          std::span<const model::ConfigKind> kinds = kChainKinds) {
  std::set<std::string> names;
  const auto add = [&names](const std::string& name) {
    if (!name.empty()) names.insert(model::fold_name(name));
  };
  for (const model::ConfigKind kind : kinds) {
    const model::ConfigEntry* entry = catalog.config_entry(kind, service);
    if (entry == nullptr) continue;
    names.merge(claimed_names(*entry, model::EntryClaim::Kind::Target));
    add(group_reference(entry->redirect.sameness_group));
    for (const auto& [subset, failover] : entry->failover) add(group_reference(failover.sameness_group));
  }
  return names;
}

}  // namespace

bool ChainCache::Stale::affects_gateway(const std::set<std::string>& backends) const {
  const auto is_backend = [&backends](const std::string& service) { return backends.contains(service); };
  return all || gateways || std::ranges::any_of(services, is_backend);
}

ChainCache::Stale ChainCache::update(const model::Catalog& catalog) {
  Stale stale;
  stale.all = affects_all_chains(catalog, catalog_);
  std::vector<std::string> targets;  // what other chains may lead through; they never use a router
  for (const model::TableId table : model::kConfigTables) {
    for (const Bytes& key : catalog.keys_changed_since(catalog_, table)) {
      const model::ConfigKind kind = model::config_key_kind(key);
      const std::string name = model::config_key_name(key);
      stale.gateways =
          stale.gateways || model::defines_gateway_ports(kind) ||
          kind == model::ConfigKind::AcmeCertificate ||
          (kind == model::ConfigKind::JwtProvider && (has_login(catalog, name) || has_login(catalog_, name)));
      if (kind == model::ConfigKind::SamenessGroup) targets.push_back(group_reference(name));
      if (std::ranges::count(kChainKinds, kind) == 0) {
        stale.settings = true;
        continue;
      }
      for (const std::string& target : referenced_services(catalog_, name)) references_.erase({target, name});
      for (const std::string& target : referenced_services(catalog, name)) references_.emplace(target, name);
      stale.services.insert(name);
      if (kind != model::ConfigKind::ServiceRouter) targets.push_back(name);
    }
  }
  catalog_ = catalog;
  stale.services.merge(with_dependents(std::move(targets)));
  if (stale.all) chains_.clear();
  for (const std::string& service : stale.services) chains_.erase(service);
  return stale;
}

std::set<std::string> ChainCache::with_dependents(std::vector<std::string> targets) const {
  std::set<std::string> visited;
  std::set<std::string> dependents;
  while (!targets.empty()) {
    const std::string target = std::move(targets.back());
    targets.pop_back();
    if (!visited.insert(target).second) continue;
    dependents.insert(target);
    for (auto it = references_.lower_bound({target, {}}); it != references_.end() && it->first == target;
         ++it) {
      dependents.insert(it->second);
      if (referenced_services(catalog_, it->second, kSharedKinds).contains(target))
        targets.push_back(it->second);
    }
  }
  return dependents;
}

std::shared_ptr<const model::RouteChain> ChainCache::find(const std::string& service) {
  if (const auto cached = chains_.find(service); cached != chains_.end()) return cached->second;
  const auto chain = model::RouteChain::compile(catalog_, service);
  if (!chain.ok() || *chain == nullptr) return nullptr;
  chains_.emplace(service, *chain);
  return *chain;
}

}  // namespace mesh::agent
