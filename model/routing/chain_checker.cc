#include "model/routing/chain_checker.h"

#include "model/peering/exports.h"
#include "model/routing/gateway.h"

namespace mesh::model {

// Which of several faults is reported depends on the order of all entries, so the full check supplies the
// text.
Status ChainChecker::check(const Catalog& catalog) {
  ChainChecker next = *this;
  if (!next.update(catalog)) return check_chains(catalog);
  *this = std::move(next);
  return {};
}

std::set<std::string> ChainChecker::routed_to_peers() const {
  std::set<std::string> names;
  for (const auto& [key, unused] : remote_) names.insert(config_key_name(key));
  return names;
}

bool ChainChecker::update(const Catalog& catalog) {
  std::vector<const ConfigEntry*> entries;
  bool gateways_affected = false;
  for (const Bytes& key : affected_entries(catalog)) {
    forget(key);
    const ConfigKind kind = config_key_kind(key);
    gateways_affected = gateways_affected || defines_gateway_ports(kind);
    const ConfigEntry* entry = catalog.config_entry(kind, config_key_name(key));
    if (entry != nullptr) entries.push_back(entry);
  }
  if (gateways_affected && !check_gateways(catalog, WaitingRoutes::Allowed).ok()) return false;
  for (const ConfigEntry* entry : entries) {
    auto result = check_entry_chains(catalog, *entry);
    if (!result.ok()) return false;
    remember(config_key(entry->kind, entry->name), std::move(*result));
    if (shares_ > kSharesOfAllMax) return false;
  }
  return true;
}

std::set<Bytes> ChainChecker::affected_entries(const Catalog& catalog) {
  const std::string datacenter = catalog.cluster() == nullptr ? "" : catalog.cluster()->datacenter;
  const ConfigEntry* group = default_failover_group(catalog);
  if (datacenter != datacenter_ || group != default_group_.get()) {
    *this = {};
    datacenter_ = datacenter;
    if (group != nullptr) default_group_ = catalog.share_config_entry(group->kind, group->name);
  }
  std::set<Bytes> keys;
  for (const ConfigChange& change : watch_.update(catalog)) {
    const Bytes key = config_key(change.kind, change.name);
    keys.insert(key);
    auto reader = readers_.lower_bound(std::pair(key, Bytes()));
    for (; reader != readers_.end() && reader->first.first == key; ++reader)
      keys.insert(reader->first.second);
  }
  return keys;
}

void ChainChecker::forget(const Bytes& key) {
  const EntryCheck* result = results_.find(key);
  if (result == nullptr) return;
  shares_ -= result->shares;
  for (const Bytes& read : result->reads) readers_.erase(std::pair(read, key));
  remote_.erase(key);
  results_.erase(key);
}

void ChainChecker::remember(const Bytes& key, EntryCheck result) {
  shares_ += result.shares;
  for (const Bytes& read : result.reads) readers_.set({read, key}, true);
  if (result.leads_to_peer) remote_.set(key, true);
  results_.set(key, std::move(result));
}

}  // namespace mesh::model
