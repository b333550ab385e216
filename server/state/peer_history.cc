#include "server/state/peer_history.h"

#include <map>
#include <set>

#include "model/names.h"
#include "model/peering/history_records.h"

namespace mesh::server {
namespace {

template <Message Record>
model::HistoryEntry peer_history_entry(model::TableId table, Bytes key, const std::optional<Record>& before,
                                       const std::optional<Record>& after) {
  model::HistoryEntry entry{.table_id = table, .key = std::move(key)};
  if (before) entry.before = encode(*before);
  if (after) entry.after = encode(*after);
  return entry;
}

void add_peering_history(const model::Catalog& before, const model::Catalog& after, const std::string& alias,
                         std::vector<model::HistoryEntry>& entries) {
  const auto old = model::peering_record(before.peering(alias));
  const auto next = model::peering_record(after.peering(alias));
  if (old != next) entries.push_back(peer_history_entry(model::kPeeringRecordTable, alias, old, next));
}

// A link begins and ends with its peering, which has its own entry.
void add_link_history(const model::Catalog& before, const model::Catalog& after,
                      std::vector<model::HistoryEntry>& entries) {
  for (const model::Peering* peering : after.peerings()) {
    const auto old = model::peer_link_record(before, peering->name);
    const auto next = model::peer_link_record(after, peering->name);
    if (old && next && old->status != next->status)
      entries.push_back(peer_history_entry(model::kPeerLinkRecordTable, peering->name, old, next));
  }
}

// By folded service ID.
using ImportedInstanceRecords = std::map<std::string, model::ImportedInstanceRecord>;

ImportedInstanceRecords imported_instance_records(const model::Catalog& site, const model::Peering& peering,
                                                  std::string_view node_id) {
  ImportedInstanceRecords records;
  if (site.node(node_id) == nullptr) return records;
  std::map<std::string, std::vector<const model::Check*>> checks;  // the node's own have an empty ID
  for (const model::Check* check : site.checks_on(node_id))
    checks[model::fold_name(check->service_id)].push_back(check);
  const std::vector<const model::Check*> node_checks = checks[""];
  for (const model::ServiceInstance* instance : site.instances_on(node_id)) {
    const std::string id = model::fold_name(instance->id);
    std::vector<const model::Check*>& joined = checks[id];
    joined.insert(joined.end(), node_checks.begin(), node_checks.end());
    records[id] = {peering.name, instance->name, instance->id, model::worst_status(joined),
                   peering.is_sibling()};
  }
  return records;
}

// `node_key` is the text of a ServiceKey with a node ID for its name.
void add_imported_node_history(const model::Catalog& before, const model::Catalog& after,
                               std::string_view node_key, std::vector<model::HistoryEntry>& entries) {
  const auto [alias, node_id] = model::ServiceKey::parse(node_key);
  const model::Catalog *old_site = before.imported(alias), *site = after.imported(alias);
  if (old_site == nullptr || site == nullptr) return;
  const model::Node* node = site->node(node_id) != nullptr ? site->node(node_id) : old_site->node(node_id);
  if (node == nullptr) return;
  const model::Peering& peering = *after.peering(alias);
  using Version = std::optional<model::ImportedInstanceRecord>;
  std::map<std::string, std::pair<Version, Version>> versions;
  for (auto& [id, record] : imported_instance_records(*old_site, peering, node_id))
    versions[id].first = std::move(record);
  for (auto& [id, record] : imported_instance_records(*site, peering, node_id))
    versions[id].second = std::move(record);
  for (const auto& [id, pair] : versions) {
    if (pair.first == pair.second || entries.size() >= kHistoryImportedInstancesMax) continue;
    entries.push_back(peer_history_entry(model::kImportedInstanceRecordTable,
                                         model::key_on_node(node_key, id), pair.first, pair.second));
    entries.back().node = model::import_prefix(alias) + node->name;
  }
}

}  // namespace

std::vector<model::HistoryEntry> peer_history(const model::Catalog& before, const model::Catalog& after,
                                              const std::vector<model::RowChange>& changes) {
  std::set<std::string_view> nodes;
  std::set<std::string> peerings;
  bool gateways = false;
  for (const model::RowChange& row : changes) {
    if (row.table_id >= model::kTableImportedNodes && row.table_id <= model::kTableImportedChecks)
      nodes.insert(model::node_of_key(row.key));
    if (row.table_id == model::kTablePeerings) peerings.insert(row.key);
    gateways = gateways || row.table_id == model::kTableMeshGateways;
  }
  std::vector<model::HistoryEntry> entries;
  for (const std::string_view node_key : nodes)
    if (entries.size() < kHistoryImportedInstancesMax)
      add_imported_node_history(before, after, node_key, entries);
  for (const std::string& alias : peerings) add_peering_history(before, after, alias, entries);
  if (gateways || !peerings.empty()) add_link_history(before, after, entries);
  return entries;
}

}  // namespace mesh::server
