// Register, Deregister, CheckUpdate.
#include <set>

#include "model/names.h"
#include "server/fsm/apply.h"
#include "server/state/agent_levels.h"
#include "server/state/levels.h"

namespace mesh::server {

namespace {

// Its name stays its own while its row is deleted, until its agent has written that again.
const model::NodeId* member_without_row(const Transaction& tx, std::string_view name) {
  const model::NodeId* id = tx.state().member_named(name);
  const bool holds = id != nullptr && cluster_supports(tx.state(), model::kMemberNamesLevel) && !tx.state().member(*id)->revoked_at && tx.catalog().node(*id) == nullptr;
  return holds ? id : nullptr;
}

model::NodeId generate_node_id(Transaction& tx) {
  std::string id = tx.next_uuid().to_string();
  if (cluster_supports(tx.state(), model::kExtendedCatalogLevel))
    id.replace(0, model::kPlaceholderIdPrefix.size(), model::kPlaceholderIdPrefix);
  return model::NodeId(id);
}

// Only a node without an agent can get a new ID, and never that of a member or of another node.
bool replaces_id(const Transaction& tx, const model::Node& old, const model::Node& next) {
  const auto is_agent = [&tx](const model::Node& node) {
    return !node.version.empty() || tx.state().member(node.id) != nullptr;
  };
  if (next.id.empty() || tx.catalog().node(next.id) != nullptr || is_agent(old) || is_agent(next)) return false;
  const model::Check* health = tx.catalog().check(old.id, model::kSerfHealth);
  const bool alive = health != nullptr && health->status != model::CheckStatus::Critical;
  return cluster_supports(tx.state(), model::kExtendedCatalogLevel) && (has_placeholder_id(old) || !alive);
}

// Moves the node's rows to the new ID. The old rows go last, so that no service disappears in between.
void replace_node_id(Transaction& tx, model::Node node, const model::NodeId& id) {
  const model::Catalog before = tx.catalog();
  const model::NodeId old_id = std::exchange(node.id, id);
  const auto copy = [&](model::TableId table, const auto* old, std::string_view row_id) {
    auto row = *old;
    row.node_id = id;
    tx.upsert(table, model::key_on_node(id, row_id), std::move(row), old);
  };
  tx.upsert(model::kTableNodes, id.text(), std::move(node), before.node(old_id));
  for (const model::ServiceInstance* row : before.instances_on(old_id)) copy(model::kTableInstances, row, row->id);
  for (const model::Check* row : before.checks_on(old_id)) copy(model::kTableChecks, row, row->check_id);
  erase_node(tx, old_id);
}

Result<Applied> put_coordinate(Transaction& tx, const model::Node& update) {
  const model::Catalog before = tx.catalog();
  const model::Node* existing = before.node_by_name(update.name);
  if (existing == nullptr) return error(Code::NotFound, "node {} is not registered", update.name);
  if (!existing->version.empty() || tx.state().member(existing->id) != nullptr)
    return error(Code::Invalid, "node {} has an agent, which measures its coordinate", update.name);
  MESH_TRY_STATUS(check_agents_enforce(tx.state(), model::kExtendedCatalogLevel, "coordinates of external nodes"));
  model::Node node = *existing;
  node.coordinate = update.coordinate;
  tx.upsert(model::kTableNodes, existing->id.text(), std::move(node), existing);
  return Applied{true, existing->id.text()};
}

// The id under which the node is registered. Conflict if its name belongs to another node.
Result<model::NodeId> node_id_of(Transaction& tx, const model::Node& node) {
  const model::Node* named = tx.catalog().node_by_name(node.name);
  const model::NodeId* holder = named != nullptr ? &named->id : member_without_row(tx, node.name);
  if (node.id.empty()) return holder != nullptr ? *holder : generate_node_id(tx);
  if (holder != nullptr && *holder != node.id) return error(Code::Conflict, "the node name {} belongs to node {}", node.name, holder->text());
  return node.id;
}

void put_node(Transaction& tx, const model::RegisterCommand& body, const model::NodeId& id) {
  const model::Node* existing = tx.catalog().node(id);
  if (existing != nullptr && body.skip_node_update) return;
  model::Node node = body.node;
  node.id = id;
  node.withdrawn = existing != nullptr ? existing->withdrawn : MapOf<WallTime>();
  if (existing != nullptr && node.version.empty()) node.coordinate = existing->coordinate;
  if (node.datacenter.empty() && tx.catalog().cluster() != nullptr)
    node.datacenter = tx.catalog().cluster()->datacenter;
  tx.upsert(model::kTableNodes, id.text(), std::move(node), existing);
}

// Rows of a node without an agent are none's, whatever they say: they are older than owners.
template <class Row>
bool is_of_agent(const Transaction& tx, const Row& row) {
  return row.owner == model::Owner::Agent && !tx.catalog().node(row.node_id)->version.empty();
}

// Adds the services whose mesh name may have to change.
void put_instance(Transaction& tx, model::ServiceInstance instance, const model::NodeId& node_id,
                  std::set<std::string>& services) {
  instance.node_id = node_id;
  if (instance.id.empty()) instance.id = instance.name;
  const model::ServiceInstance* existing = tx.catalog().instance(node_id, instance.id);
  if (existing != nullptr && is_of_agent(tx, *existing)) instance.owner = model::Owner::Agent;  // whoever overrides its tags
  instance.mesh_address = existing == nullptr ? model::kDerivedAddress : existing->mesh_address;
  const bool as_before = existing == nullptr || (existing->name == instance.name && existing->ports == instance.ports);
  if (!as_before) services.insert(model::fold_name(existing->name));
  if (!as_before || !fits_mesh_name(tx.catalog(), instance)) services.insert(model::fold_name(instance.name));
  Bytes key = model::key_on_node(node_id, instance.id);
  tx.upsert(model::kTableInstances, std::move(key), std::move(instance), existing);
}

Status put_check(Transaction& tx, model::Check check, const model::NodeId& node_id) {
  check.node_id = node_id;
  check.service_name.clear();
  if (!check.service_id.empty()) {
    const model::ServiceInstance* checked = tx.catalog().instance(node_id, check.service_id);
    if (checked == nullptr) {
      return error(Code::Invalid, "check {} is of service {}, which is not registered on the node",
                   check.check_id, check.service_id);
    }
    check.service_id = checked->id;
    check.service_name = checked->name;
  }
  const model::Check* existing = tx.catalog().check(node_id, check.check_id);
  if (existing != nullptr && is_of_agent(tx, *existing)) check.owner = model::Owner::Agent;
  Bytes key = model::key_on_node(node_id, check.check_id);
  tx.upsert(model::kTableChecks, std::move(key), std::move(check), existing);
  return {};
}

void erase_check(Transaction& tx, const model::Check& check) {
  tx.erase(model::kTableChecks, model::key_on_node(check.node_id, check.check_id));
}

// Whether an instance's id is the one that a check names.
bool is_check_of(const model::Check& check, std::string_view service_id) {
  return !check.service_id.empty() && model::same_name(check.service_id, service_id);
}

void erase_instance(Transaction& tx, const model::NodeId& node_id, std::string_view service_id) {
  const model::Catalog before = tx.catalog();  // keeps alive what the loop looks at
  const model::ServiceInstance* instance = before.instance(node_id, service_id);
  if (instance == nullptr) return;
  for (const model::Check* check : before.checks_on(node_id)) {
    if (is_check_of(*check, service_id)) erase_check(tx, *check);
  }
  tx.erase(model::kTableInstances, model::key_on_node(node_id, service_id));
  update_mesh_name(tx, instance->name);
}

// In the node's row, where its agent looks; it takes the note away by a deregistration of its own.
void note_withdrawal(Transaction& tx, const model::NodeId& node_id, const model::DeregisterCommand& body) {
  const model::Node before = *tx.catalog().node(node_id);
  const model::ServiceInstance* instance = tx.catalog().instance(node_id, body.service_id);
  const bool of_agent = instance != nullptr && is_of_agent(tx, *instance);
  model::Node node = before;
  if (!body.withdraw) node.withdrawn.erase(model::fold_name(body.service_id));
  else if (of_agent && node.withdrawn.size() < model::kWithdrawnMax) node.withdrawn[model::fold_name(body.service_id)] = tx.time();
  tx.upsert(model::kTableNodes, node_id.text(), std::move(node), &before);
}

}  // namespace

void erase_node(Transaction& tx, const model::NodeId& node_id) {
  const model::Catalog before = tx.catalog();
  if (before.node(node_id) == nullptr) return;
  for (const model::Check* check : before.checks_on(node_id)) erase_check(tx, *check);
  std::set<std::string> services;
  for (const model::ServiceInstance* instance : before.instances_on(node_id)) {
    services.insert(model::fold_name(instance->name));
    tx.erase(model::kTableInstances, model::key_on_node(node_id, instance->id));
  }
  for (const std::string& service : services) update_mesh_name(tx, service);
  tx.erase(model::kTableNodes, node_id.text());
}

Result<Applied> apply(Transaction& tx, const model::RegisterCommand& body) {
  if (!body.node.coordinate.empty()) return put_coordinate(tx, body.node);
  erase_copy_of_member(tx, body.node);
  const model::Node* named = tx.catalog().node_by_name(body.node.name);
  if (named != nullptr && !body.skip_node_update && replaces_id(tx, *named, body.node))
    replace_node_id(tx, *named, body.node.id);
  MESH_TRY(id, node_id_of(tx, body.node));
  put_node(tx, body, id);
  std::set<std::string> services;
  for (const model::ServiceInstance& instance : body.services) put_instance(tx, instance, id, services);
  for (const model::Check& check : body.checks) MESH_TRY_STATUS(put_check(tx, check, id));
  for (const std::string& service : services) update_mesh_name(tx, service);
  return Applied{true, id.text()};
}

Result<Applied> apply(Transaction& tx, const model::DeregisterCommand& body) {
  const model::Node* node = tx.catalog().find_node(body.node);
  if (node == nullptr) return Applied{};
  const model::NodeId id = node->id;
  if (!body.service_id.empty()) {
    note_withdrawal(tx, id, body);
    const model::ServiceInstance* instance = tx.catalog().instance(id, body.service_id);
    if (instance != nullptr && (body.withdraw || instance->owner == model::Owner::Agent)) erase_instance(tx, id, body.service_id);
  } else if (!body.check_id.empty()) {
    const model::Catalog before = tx.catalog();
    if (const model::Check* check = before.check(id, body.check_id)) erase_check(tx, *check);
  } else {
    erase_node(tx, id);
  }
  return Applied{true, id.text()};
}

Result<Applied> apply(Transaction& tx, const model::CheckUpdateCommand& body) {
  const model::Node* node = tx.catalog().find_node(body.node);
  const model::Check* existing = node == nullptr ? nullptr : tx.catalog().check(node->id, body.check_id);
  if (existing == nullptr) return error(Code::NotFound, "no check {} on node {}", body.check_id, body.node);
  const model::Catalog before = tx.catalog();
  model::Check check = *existing;
  check.status = body.status;
  check.output = body.output;
  tx.upsert(model::kTableChecks, model::key_on_node(check.node_id, check.check_id), check, existing);
  return Applied{true, check.node_id.text()};
}

}  // namespace mesh::server
