#include "model/routing/chain_checker.h"

#include "model/acl/permit.h"
#include "model/peering/exports.h"
#include "model/routing/gateway.h"

namespace mesh::model {
namespace {

bool is_stored_in(const Catalog& catalog, const ConfigEntry& entry) {
  const ConfigEntry* stored = catalog.config_entry(entry.kind, entry.name);
  const auto references = [](const ConfigEntry& of) {
    return std::tie(of.routes, of.splits, of.default_subset, of.subsets, of.redirect, of.failover,
                    of.envoy_extensions, of.rules, of.listeners, of.default_for_failover);
  };
  return stored != nullptr && references(*stored) == references(entry);
}

}  // namespace

// Which of several faults is reported depends on the order of all entries, so the full check supplies the
// text.
Status ChainChecker::check(const Catalog& catalog) {
  ChainChecker next = *this;
  if (!next.update(catalog) || next.broken_.size() != 0) return check_chains(catalog);
  *this = std::move(next);
  return {};
}

Status ChainChecker::check_change(const Catalog& before, const Catalog& after, bool force) {
  ChainChecker next = *this;
  if (!next.update(after)) {
    if (check_chains(before).ok()) return check_chains(after);
    MESH_TRY_STATUS(check_gateways(after, WaitingRoutes::Allowed));
    return error(Code::Invalid, "all routes and splitters together make over {} shares", kSharesOfAllMax);
  }
  for (const ConfigEntry* entry : next.newly_broken(before, after))
    if (!force || !is_stored_in(before, *entry))
      return Error(Code::Invalid, check_entry_chains(after, *entry).fault);
  *this = std::move(next);
  return {};
}

bool ChainChecker::breaks_only_others(const Catalog& before, const Catalog& after,
                                      const Rights& writer) const {
  ChainChecker next = *this;
  if (writer.is_unrestricted() || !next.update(after)) return false;
  bool others = false;
  for (const ConfigEntry* entry : next.newly_broken(before, after)) {
    const bool own = writer.allows(need_of(entry->kind, entry->name, AclAccess::Write));
    if (own && has_trait(entry->kind, kPerService)) return false;
    others = others || !own;
  }
  return others;
}

std::vector<const ConfigEntry*> ChainChecker::newly_broken(const Catalog& before,
                                                           const Catalog& after) const {
  std::vector<const ConfigEntry*> entries;
  for (const auto& [key, unused] : broken_) {
    const ConfigEntry* entry = after.config_entry(config_key_kind(key), config_key_name(key));
    if (!is_stored_in(before, *entry) ||
        check_entry_chains(before, *before.config_entry(entry->kind, entry->name)).fault.empty())
      entries.push_back(entry);
  }
  return entries;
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
    remember(config_key(entry->kind, entry->name), check_entry_chains(catalog, *entry));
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
  broken_.erase(key);
  results_.erase(key);
}

void ChainChecker::remember(const Bytes& key, EntryCheck result) {
  shares_ += result.shares;
  for (const Bytes& read : result.reads) readers_.set({read, key}, true);
  if (result.leads_to_peer) remote_.set(key, true);
  if (!result.fault.empty()) broken_.set(key, true);
  results_.set(key, std::move(result));
}

}  // namespace mesh::model
