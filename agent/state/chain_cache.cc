#include "agent/state/chain_cache.h"

#include <array>

#include "model/names.h"

namespace mesh::agent {
namespace {

constexpr std::array kChainKinds{model::ConfigKind::ServiceRouter, model::ConfigKind::ServiceSplitter,
                                 model::ConfigKind::ServiceResolver};

// Must cover every reference that RouteChain::compile() follows.
std::set<std::string> referenced_services(const model::Catalog& catalog, const std::string& service) {
  std::set<std::string> names;
  const auto add = [&names](const std::string& name) {
    if (!name.empty()) names.insert(model::fold_name(name));
  };
  for (const model::ConfigKind kind : kChainKinds) {
    const model::ConfigEntry* entry = catalog.config_entry(kind, service);
    if (entry == nullptr) continue;
    for (const model::ServiceRoute& route : entry->routes) {
      add(route.destination.service);
      add(route.destination.request_mirror.service);
    }
    for (const model::ServiceSplit& split : entry->splits) add(split.service);
    add(entry->redirect.service);
    for (const auto& [subset, failover] : entry->failover) {
      add(failover.service);
      for (const model::ServiceTarget& target : failover.targets) add(target.service);
    }
  }
  return names;
}

}  // namespace

void ChainCache::update(const model::Catalog& catalog) {
  if (catalog.table_hash(model::kTableCluster) != catalog_.table_hash(model::kTableCluster)) chains_.clear();
  std::vector<std::string> changed;
  for (const model::ConfigKind kind : kChainKinds) {
    const std::string prefix = model::config_key(kind, {});
    for (const Bytes& key : catalog.keys_changed_since(catalog_, model::config_table(kind)))
      if (key.starts_with(prefix)) changed.push_back(key.substr(prefix.size()));
  }
  for (const std::string& service : changed) {
    for (const std::string& target : referenced_services(catalog_, service))
      references_.erase({target, service});
    for (const std::string& target : referenced_services(catalog, service))
      references_.emplace(target, service);
  }
  catalog_ = catalog;
  invalidate(std::move(changed));
}

void ChainCache::invalidate(std::vector<std::string> services) {
  std::set<std::string> visited;
  while (!services.empty()) {
    const std::string service = std::move(services.back());
    services.pop_back();
    if (!visited.insert(service).second) continue;
    chains_.erase(service);
    for (auto it = references_.lower_bound({service, {}}); it != references_.end() && it->first == service;
         ++it)
      services.push_back(it->second);
  }
}

std::shared_ptr<const model::RouteChain> ChainCache::find(const std::string& service) {
  if (const auto cached = chains_.find(service); cached != chains_.end()) return cached->second;
  const auto chain = model::RouteChain::compile(catalog_, service);
  if (!chain.ok() || *chain == nullptr) return nullptr;
  chains_.emplace(service, *chain);
  return *chain;
}

}  // namespace mesh::agent
