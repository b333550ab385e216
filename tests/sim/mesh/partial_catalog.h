// An oracle for partial catalogs. It compares the results of queries, and uses none of the topic hashes.
#pragma once

#include "model/catalog/address_index.h"

namespace mesh::sim {

inline Bytes service_rows(const model::Catalog& catalog, std::string_view service) {
  Bytes out;
  for (const model::InstanceView& view : catalog.instances_of(service)) {
    out += mesh::encode(*view.node) + mesh::encode(*view.instance);
    for (const model::Check* check : view.checks) out += mesh::encode(*check);
  }
  return out;
}

inline Bytes node_rows(const model::Catalog& catalog, std::string_view id) {
  Bytes out = catalog.row(model::kTableNodes, id).value_or("");
  for (const model::ServiceInstance* instance : catalog.instances_on(id)) out += mesh::encode(*instance);
  for (const model::Check* check : catalog.checks_on(id)) out += mesh::encode(*check);
  return out;
}

inline bool has_unneeded_rows(const model::Catalog& replica) {
  std::set<const void*> needed;
  for (const model::Topic& topic : replica.topics()) {
    if (topic.is_imported()) continue;
    if (topic.is_node()) {
      needed.insert(replica.node(topic.name()));
      for (const auto* row : replica.instances_on(topic.name())) needed.insert(row);
      for (const auto* row : replica.checks_on(topic.name())) needed.insert(row);
    } else {
      for (const model::InstanceView& view : replica.instances_of(topic.name())) {
        needed.insert({view.node, view.instance});
        needed.insert(view.checks.begin(), view.checks.end());
      }
    }
  }
  needed.erase(nullptr);
  return needed.size() != replica.nodes().size() + replica.instance_count() + replica.checks_in({}).size();
}

inline std::string import_fault(const model::Catalog& replica, const model::Catalog& truth,
                                const std::string& alias) {
  const model::Catalog& held = replica.stored_import(alias);
  const model::Catalog& all = truth.stored_import(alias);
  model::Catalog::RowHashes needed;
  for (const model::ServiceSummary& service : all.services()) {
    const std::string key = model::import_prefix(alias) + service.name;
    const bool subscribed = replica.holds(model::Topic::service(key));
    const bool unknown = !subscribed && truth.imported(alias) != nullptr;
    if (replica.service_presence(key) != (unknown ? model::Presence::NotLoaded : truth.service_presence(key)))
      return "the presence of " + key;
    if (!subscribed) continue;
    if (service_rows(replica, key) != service_rows(truth, key)) return "service " + key;
    const model::Topic topic = model::Topic::service(service.name);
    for (auto id = all.next_node_in(topic, {}); !id.empty(); id = all.next_node_in(topic, id))
      needed.merge(all.topic_rows(topic, id));
  }
  return held.import_rows() == needed.size() + all.config_entries().size() ? "" : "the rows of peer " + alias;
}

// The first thing that the replica has wrong; empty if there is none.
inline std::string replica_fault(const model::Catalog& replica, const model::Catalog& truth) {
  if (!replica.is_partial()) return replica.hash() == truth.hash() ? "" : "the catalog";
  for (const model::TableDescriptor& table : model::table_descriptors())
    if (table.audience == model::Audience::Agents &&
        replica.table_hash(table.id) != truth.table_hash(table.id))
      return std::string(table.name);
  for (const model::Catalog* source : {&truth, &replica}) {
    for (const model::ServiceSummary& service : source->services()) {
      if (replica.service_presence(service.name) == model::Presence::NotLoaded) continue;
      if (service_rows(replica, service.name) != service_rows(truth, service.name))
        return "service " + service.name;
    }
    for (const model::Node* node : source->nodes()) {
      const std::string& id = node->id.text();
      if (replica.node_name_of(id) != node->name || replica.node_id_of(node->name) != id)
        return "the name " + node->name;
      if (replica.holds(model::Topic::node(id)) && node_rows(replica, id) != node_rows(truth, id))
        return "node " + node->name;
      if (replica.holds(model::Topic::addresses()) && addresses_on(replica, id) != addresses_on(truth, id))
        return "the addresses of " + node->name;
    }
  }
  for (const model::Peering* peer : truth.peerings())
    if (std::string fault = import_fault(replica, truth, peer->name); !fault.empty()) return fault;
  if (replica.node_count() != truth.node_count()) return "the number of nodes";
  return has_unneeded_rows(replica) ? "rows outside its topics" : "";
}

}  // namespace mesh::sim
