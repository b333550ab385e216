// The queries of Catalog that concern subscriptions.
#include "base/mutant.h"
#include "model/catalog/catalog.h"
#include "model/names.h"

namespace mesh::model {

MESH_ENUM_TABLE(Replication, MESH_REPLICATION_VALUES)
MESH_MESSAGE_TABLE(ClusterSettings, MESH_CLUSTER_SETTINGS_FIELDS)

const ClusterSettings& Catalog::settings() const {
  static const ClusterSettings kDefaults{};
  const ClusterSettings* stored = settings_.find({});
  return stored == nullptr ? kDefaults : *stored;
}

bool Catalog::holds(const Topic& topic) const {
  if (MESH_MUTANT(TopicAssumedLoaded) && topic.is_service() && !has_service(topic.name())) return true;
  return !is_partial() || topics_.find(topic.key) != nullptr || !topic.is_valid();
}

Presence Catalog::service_presence(std::string_view name) const {
  if (is_peer_key(name)) {
    const ImportedService remote = imported_service(name);
    return remote.site.service_presence(remote.name);
  }
  if (is_partial() && !holds(Topic::service(name))) return Presence::NotLoaded;
  return has_service(name) ? Presence::Found : Presence::Absent;
}

Presence Catalog::node_presence(std::string_view id_or_name) const {
  if (in_partial_catalog_) return Presence::NotLoaded;
  const std::string_view id = node_id_of(id_or_name);
  if (id.empty()) return Presence::Absent;
  return holds(Topic::node(id)) ? Presence::Found : Presence::NotLoaded;
}

std::string_view Catalog::node_name_of(std::string_view id) const {
  if (const NodeName* listed = node_names_.find(id)) return listed->name;
  const Node* found = node(id);
  return found == nullptr ? std::string_view() : found->name;
}

std::string_view Catalog::node_id_of(std::string_view id_or_name) const {
  const auto by_id = node_names_.rows().lower_bound(id_or_name);
  if (by_id != node_names_.rows().end() && by_id->first == id_or_name) return by_id->first;
  if (const Node* found = find_node(id_or_name)) return found->id;
  const std::string* id = listed_node_ids_.find(fold_name(id_or_name));
  return id == nullptr ? std::string_view() : *id;
}

TopicSet Catalog::topics() const {
  TopicSet out;
  topics_.each({}, [&](const Bytes&, const Topic& topic) { out.insert(out.end(), topic); });
  return out;
}

std::uint64_t Catalog::topic_hash(const Topic& topic) const {
  if (topic.is_imported()) {
    const auto [alias, own] = topic.split();
    return stored_import(alias).topic_hash(own);
  }
  if (topic.is_node()) {
    const Bytes prefix = key_on_node(topic.name(), {});
    return nodes_.hash_of(topic.name()) + instances_.hash_under(prefix) + checks_.hash_under(prefix);
  }
  const ServiceState* state = topic.is_service() ? services_.find(topic.name()) : nullptr;
  return state == nullptr ? 0 : state->hash;
}

std::string Catalog::next_node_in(const Topic& topic, std::string_view after) const {
  if (!topic.is_service())
    return topic.is_node() && after.empty() ? std::string(topic.name()) : std::string();
  if (topic.is_imported()) {
    const auto [alias, own] = topic.split();
    const std::string id = stored_import(alias).next_node_in(own, ServiceKey::parse(after).name);
    return id.empty() ? id : import_prefix(alias) + id;
  }
  const Bytes successor = Bytes(after) + '\0';
  const auto next = by_service_.lower_bound({{topic.name()}, successor});
  return next != by_service_.end() && same_name(next->row->name, topic.name()) ? next->row->node_id.text()
                                                                               : "";
}

void Catalog::add_check_rows(std::string_view node_id, std::string_view service_id, RowHashes& out) const {
  by_instance_.each_in({node_id, {service_id}}, [&](const Check& found) {
    const Bytes key = key_on_node(node_id, found.check_id);
    out[{kTableChecks, key}] = checks_.hash_of(key);
  });
}

Catalog::RowHashes Catalog::topic_rows(const Topic& topic, std::string_view node_id) const {
  RowHashes out;
  if (topic.is_imported()) {
    const auto [alias, own] = topic.split();
    for (const auto& entry : stored_import(alias).topic_rows(own, ServiceKey::parse(node_id).name))
      out[{import_table_of(entry.first.first), import_prefix(alias) + entry.first.second}] = entry.second;
    return out;
  }
  const Bytes on_node = key_on_node(node_id, {});
  if (topic.is_node()) {
    instances_.each(on_node, [&](const Bytes& key, const auto&) {
      out[{kTableInstances, key}] = instances_.hash_of(key);
    });
    checks_.each(on_node,
                 [&](const Bytes& key, const auto&) { out[{kTableChecks, key}] = checks_.hash_of(key); });
  } else {
    by_service_.each_in({{topic.name()}, node_id}, [&](const ServiceInstance& found) {
      const Bytes key = key_on_node(node_id, found.id);
      out[{kTableInstances, key}] = instances_.hash_of(key);
      add_check_rows(node_id, found.id, out);
    });
    if (out.empty()) return out;
    add_check_rows(node_id, {}, out);
  }
  if (node(node_id) != nullptr) out[{kTableNodes, Bytes(node_id)}] = nodes_.hash_of(node_id);
  return out;
}

std::uint64_t Catalog::joined_hash(const ServiceInstance& row) const {
  RowHashes checks;
  add_check_rows(row.node_id, {}, checks);
  add_check_rows(row.node_id, row.id, checks);
  std::uint64_t sum = nodes_.hash_of(row.node_id.text());
  for (const auto& check : checks) sum += check.second;
  return sum;
}

std::set<std::string> Catalog::services_changed_since(const Catalog& older) const {
  std::set<std::string> out;
  services_.each_difference(older.services_, [&](const std::string& name, auto, auto) { out.insert(name); });
  topics_.rows().each_difference(older.topics_.rows(), [&](const Bytes& key, auto, auto) {
    if (const Topic topic{key}; topic.is_service()) out.emplace(topic.name());
  });
  add_changed_imports(older, out);
  return out;
}

}  // namespace mesh::model
