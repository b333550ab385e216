#include "model/catalog/topic_changes.h"

#include "base/mutant.h"

namespace mesh::model {
namespace {

// The instances that are this row, or are joined with it.
std::vector<const ServiceInstance*> instances_with_row(const Catalog& catalog, const RowChange& row) {
  if (is_import_table(row.table_id)) {
    const ServiceKey key = ServiceKey::parse(row.key);
    return instances_with_row(catalog.stored_import(key.peer), {source_table_of(row.table_id), key.name, {}});
  }
  const std::string_view node_id = node_of_key(row.key);
  if (row.table_id == kTableNodes)
    return catalog.instances_on(MESH_MUTANT(TopicMissesNodeChange) ? "" : node_id);
  std::string_view id = std::string_view(row.key).substr(node_id.size() + 1);
  if (row.table_id == kTableChecks) {
    const Check* check = catalog.check(node_id, id);
    if (check == nullptr) return {};
    if (check->service_id.empty()) return catalog.instances_on(node_id);
    id = check->service_id;
  }
  const ServiceInstance* instance = catalog.instance(node_id, id);
  if (instance == nullptr) return {};
  return {instance};
}

// The ID of an imported node names its peer.
Topic topic_of_instance(std::string_view node_id, const ServiceInstance& instance) {
  if (!is_peer_key(node_id)) return Topic::service(instance.name);
  return Topic::service(ServiceKey{ServiceKey::parse(node_id).peer, instance.name}.text());
}

}  // namespace

std::map<Topic, std::set<std::string>> affected_topics(CatalogStep step, std::span<const RowChange> rows) {
  std::map<Topic, std::set<std::string>> out;
  for (const RowChange& row : rows) {
    if (descriptor_of(row.table_id).audience != Audience::Subscribers) continue;
    const std::string node_id(node_of_key(row.key));
    out[Topic::node(node_id)].insert(node_id);
    for (const Catalog* version : {&step.before, &step.after})
      for (const ServiceInstance* instance : instances_with_row(*version, row))
        out[topic_of_instance(node_id, *instance)].insert(node_id);
  }
  return out;
}

std::vector<RowChange> topic_delta(CatalogStep step, const Topic& topic, const std::set<std::string>& nodes) {
  std::vector<RowChange> out;
  for (const std::string& node_id : nodes) {
    // A row that has left the topic is sent as it is now, because another topic may still have it.
    Catalog::RowHashes differing = step.before.topic_rows(topic, node_id);
    for (const auto& row : step.after.topic_rows(topic, node_id)) {
      const auto [known, entered] = differing.insert(row);
      if (!entered && known->second == row.second) differing.erase(known);
    }
    for (const auto& [place, hash] : differing)
      out.push_back({place.first, place.second, step.after.row(place.first, place.second)});
  }
  return out;
}

Catalog::RowHashes unsubscribed_rows(const Catalog& catalog, std::string_view node_id,
                                     const TopicSet& ignored) {
  const auto counts = [&](const Topic& topic) { return catalog.holds(topic) && !ignored.contains(topic); };
  if (counts(Topic::node(node_id))) return {};
  TopicSet services;
  const ServiceKey node = ServiceKey::parse(node_id);
  const Catalog& site = node.is_local() ? catalog : catalog.stored_import(node.peer);
  for (const ServiceInstance* instance : site.instances_on(node.name))
    services.insert(topic_of_instance(node_id, *instance));
  Catalog::RowHashes rows = catalog.topic_rows(Topic::node(node_id), node_id);
  for (const Topic& service : services) {
    if (!counts(service)) continue;
    for (const auto& [place, hash] : catalog.topic_rows(service, node_id)) rows.erase(place);
  }
  return rows;
}

Result<Catalog> apply_delta(const Catalog& catalog, const ChangeSet& delta) {
  MESH_TRY(next, catalog.with_changes(delta));
  if (!next.is_partial() || MESH_MUTANT(TopicRowsLeak)) return next;
  std::set<std::string_view> nodes;
  for (const RowChange& row : delta.rows)
    if (descriptor_of(row.table_id).audience == Audience::Subscribers) nodes.insert(node_of_key(row.key));
  for (const std::string_view node_id : nodes)
    for (const auto& [place, hash] : unsubscribed_rows(next, node_id))
      MESH_TRY_STATUS(next.change({place.first, place.second, std::nullopt}, delta.index));
  return next;
}

}  // namespace mesh::model
