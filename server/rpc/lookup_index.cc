#include "server/rpc/lookup_index.h"

#include "model/catalog/discovery.h"
#include "model/names.h"
#include "net/address.h"

namespace mesh::server {
namespace {

// Null for the key of a node.
const model::ServiceInstance* instance_with_key(const model::Catalog& catalog, ByteView key) {
  const std::string_view node = model::node_of_key(key);
  return node == key ? nullptr : catalog.instance(node, key.substr(node.size() + 1));
}

// The rows have the peer's own keys. Imports are bounded by a quota, so they are scanned instead of indexed.
std::vector<model::RowChange> find_imported(const model::Catalog& catalog,
                                            const model::LookupRequest& request) {
  const model::Catalog* site = catalog.imported(request.peer);
  if (site == nullptr) return {};
  std::set<std::pair<model::TableId, Bytes>> keys;
  if (const model::Node* node = site->node_by_name(request.node))
    keys.emplace(model::kTableNodes, node->id.text());
  std::vector<model::InstanceView> views;
  if (!request.connect.empty()) views = site->connect_instances_of(request.connect);
  for (const model::InstanceView& view : views) {
    keys.emplace(model::kTableNodes, view.node->id.text());
    keys.emplace(model::kTableInstances, model::key_on_node(view.node->id, view.instance->id));
    for (const model::Check* check : view.checks)
      keys.emplace(model::kTableChecks, model::key_on_node(view.node->id, check->check_id));
  }
  std::vector<model::RowChange> rows;
  for (const auto& [table, key] : keys)
    if (auto value = site->row(table, key)) rows.push_back({table, key, std::move(value)});
  return rows;
}

}  // namespace

void LookupIndex::update(model::Catalog catalog) {
  for (const model::TableId table : {model::kTableNodes, model::kTableInstances}) {
    for (const Bytes& key : catalog.keys_changed_since(catalog_, table)) {
      index_row(catalog_, key, false);
      index_row(catalog, key, true);
    }
  }
  catalog_ = std::move(catalog);
}

void LookupIndex::index_row(const model::Catalog& catalog, const Bytes& key, bool add) {
  const auto change = [&](Index& index, const std::string& term) {
    if (!add) index.erase({term, key});
    if (add && !term.empty()) index.emplace(term, key);
  };
  // The agent decides which of these tags are a second address.
  const auto change_tagged = [&](std::string_view tag, const std::string& address) {
    if (tag != "lan_ipv4" && tag != "lan_ipv6") return;
    if (const auto ip = net::IpAddress::parse(address); ip.ok()) change(by_address_, ip->to_string());
  };
  if (const model::Node* node = catalog.node(key)) {
    change(by_address_, node->address);
    for (const auto& [tag, address] : node->tagged_addresses) change_tagged(tag, address);
  }
  const model::ServiceInstance* instance = instance_with_key(catalog, key);
  if (instance == nullptr) return;
  change(by_address_, instance->address);
  if (!instance->address.empty())
    for (const auto& [tag, at] : instance->tagged_addresses) change_tagged(tag, at.address);
  if (instance->kind == model::ServiceKind::ConnectProxy)
    change(by_destination_, model::fold_name(instance->proxy->service));
  else if (instance->connect->native)
    change(by_destination_, model::fold_name(instance->name));
}

model::ChangeSet LookupIndex::find(const model::LookupRequest& request) const {
  if (!request.peer.empty()) return {catalog_.index(), find_imported(catalog_, request)};
  std::set<std::pair<model::TableId, Bytes>> rows;
  const auto add = [&](const Bytes& key) {
    const std::string_view node = model::node_of_key(key);
    rows.emplace(model::kTableNodes, node);
    const model::ServiceInstance* instance = instance_with_key(catalog_, key);
    if (instance == nullptr) return;
    rows.emplace(model::kTableInstances, key);
    if (!request.address.empty()) return;  // reverse lookups ignore health
    for (const model::Check* check : catalog_.checks_on(node))
      if (check->service_id.empty() || model::same_name(check->service_id, instance->id))
        rows.emplace(model::kTableChecks, model::key_on_node(node, check->check_id));
  };
  const auto add_all = [&](const Index& index, const std::string& term) {
    for (auto it = index.lower_bound({term, {}}); it != index.end() && it->first == term; ++it)
      add(it->second);
  };
  add_all(by_address_, request.address);
  add_all(by_destination_, model::fold_name(request.connect));
  for (const model::InstanceView& view : model::ingress_instances_of(catalog_, request.ingress))
    add(model::key_on_node(view.node->id, view.instance->id));

  model::ChangeSet found{catalog_.index(), {}};
  for (const auto& [table, key] : rows)
    if (auto value = catalog_.row(table, key)) found.rows.push_back({table, key, std::move(value)});
  return found;
}

}  // namespace mesh::server
