// Migrate: stores copies of Consul's objects under their original IDs.
#include "model/names.h"
#include "server/fsm/apply.h"
#include "server/state/agent_levels.h"

namespace mesh::server {
namespace {

using model::MigrationPhase;

Status begin_migration(Transaction& tx) {
  MESH_TRY_STATUS(check_agents_enforce(tx.state(), model::kMigrationLevel, "a migration from Consul"));
  if (tx.state().kv().size() != 0 || tx.state().sessions().rows().size() != 0)
    return error(Code::Precondition, "the mesh already has keys or sessions; delete them before migrating");
  return change_cluster(tx, [&tx](model::Cluster& cluster) {
    cluster.migration = model::Migration{.phase = MigrationPhase::Copying, .started_at = tx.time()};
  });
}

Status import_acl(Transaction& tx, model::AclObject object) {
  const model::Catalog before = tx.catalog();
  const model::AclObjectPtr existing = before.acl_object(object.kind, object.id);
  const model::AclObjectPtr named =
      object.name.empty() ? nullptr : before.acl_named(object.kind, object.name);
  const model::AclObject* holder =
      object.secret_hash.empty() ? named.get() : before.token_with(object.secret_hash);
  if (holder != nullptr && holder != existing.get() && (named == nullptr || !named->imported))
    return error(Code::Conflict, "{} {} has the same name or secret as {}", enum_text(object.kind), object.id,
                 holder->id);
  if (!object.secret_hash.empty())
    MESH_TRY_STATUS(change_cluster(tx, [](model::Cluster& cluster) { cluster.bootstrap_open = false; }));
  object.imported = true;
  tx.upsert(model::kTableAcl, model::acl_key(object.kind, object.id), object, existing.get());
  if (tx.catalog().acl_rows().size() <= model::kAclObjectsMax &&
      tx.catalog().acl_bytes() <= model::kAclBytesMax)
    return {};
  return error(Code::Overloaded, "too many ACL objects; delete unused tokens in Consul");
}

void import_intention(Transaction& tx, model::Intention rule, bool remove) {
  const model::Catalog before = tx.catalog();
  const model::Intention* paired = before.intention_between(rule.source, rule.destination);
  if (paired != nullptr && (remove || paired->id != rule.id)) tx.erase(model::kTableIntentions, paired->id);
  if (remove) return;
  const model::Intention* existing = before.intention(rule.id);
  rule.imported = true;
  rule.precedence = model::intention_precedence(rule.source, rule.destination);
  rule.created_at = existing != nullptr ? existing->created_at : tx.time();
  rule.updated_at = tx.time();
  tx.upsert(model::kTableIntentions, rule.id, rule, existing);
}

Status import_query(Transaction& tx, model::PreparedQuery query, bool remove) {
  const model::Catalog before = tx.catalog();
  const model::PreparedQuery* existing = before.queries().find(query.id);
  query.imported = true;
  if (!remove)
    tx.upsert(model::kTableQueries, query.id, query, existing);
  else if (existing != nullptr)
    tx.erase(model::kTableQueries, query.id);
  if (tx.catalog().queries().size() <= model::kQueriesMax) return {};
  return error(Code::Overloaded, "too many prepared queries; delete unused ones in Consul");
}

// Replaces the copy of a node with all its instances and checks. Nodes of the mesh are never changed.
Status import_node(Transaction& tx, model::RegisterCommand body, bool remove) {
  const model::Catalog before = tx.catalog();
  const model::Node* existing = before.node_by_name(body.node.name);
  if (existing != nullptr ? migration_origin(*existing).empty()
                          : tx.state().member_named(body.node.name) != nullptr)
    return {};
  if (remove) {
    if (existing != nullptr) erase_node(tx, existing->id);
    return {};
  }
  if (existing != nullptr || before.node(body.node.id) != nullptr ||
      tx.state().member(body.node.id) != nullptr)
    body.node.id = {};
  set_owner(body, model::Owner::Catalog);
  MESH_TRY(node, apply(tx, body));
  const model::Catalog merged = tx.catalog();
  for (const model::Check* check : merged.checks_on(node.id)) {
    const auto same = [check](const model::Check& one) {
      return model::same_name(one.check_id, check->check_id);
    };
    if (std::none_of(body.checks.begin(), body.checks.end(), same))
      MESH_TRY_STATUS(apply(tx, model::DeregisterCommand{.node = node.id, .check_id = check->check_id}));
  }
  for (const model::ServiceInstance* instance : merged.instances_on(node.id)) {
    const auto same = [instance](const model::ServiceInstance& one) {
      return model::same_name(one.id, instance->id);
    };
    if (std::none_of(body.services.begin(), body.services.end(), same))
      MESH_TRY_STATUS(
          apply(tx, model::DeregisterCommand{.node = node.id, .service_id = instance->id, .withdraw = true}));
  }
  return {};
}

// Leaves the transaction unchanged on failure.
Status import_entry(Transaction& tx, model::ConfigEntry entry, bool remove) {
  Transaction attempt = tx;
  entry.imported = true;
  MESH_TRY_STATUS(remove ? apply(attempt, model::ConfigDeleteCommand{.kind = entry.kind, .name = entry.name})
                         : apply(attempt, model::ConfigPutCommand{.entry = entry}));
  tx = std::move(attempt);
  return {};
}

// Entries refer to each other, so one that fails is retried after the others.
Status import_entries(Transaction& tx, std::vector<const model::MigrationItem*> pending) {
  constexpr int kPasses = 8;
  Status failure;
  for (int pass = 0; pass < kPasses; ++pass) {
    for (const model::MigrationItem* item : std::exchange(pending, {})) {
      Status status = import_entry(tx, *item->entry, item->remove);
      if (status.ok()) continue;
      failure = std::move(status);
      pending.push_back(item);
    }
  }
  return pending.empty() ? Status() : failure;
}

void import_secret(Transaction& tx, const model::MigrationItem& item) {
  const Bytes& sealed = item.sealed_secret;
  if (item.query)
    store_token_secret(tx, {model::query_secret_owner(item.query->id), item.query->token_hash, sealed});
  else if (item.acl)
    store_token_secret(tx, {model::token_secret_owner(item.acl->id), item.acl->secret_hash, sealed});
}

Status import_items(Transaction& tx, const std::vector<model::MigrationItem>& items) {
  std::vector<const model::MigrationItem*> entries;
  for (const model::MigrationItem& item : items) {
    if (item.acl && item.remove)
      MESH_TRY_STATUS(apply(tx, model::AclDeleteCommand{item.acl->kind, item.acl->id}));
    if (item.acl && !item.remove) MESH_TRY_STATUS(import_acl(tx, *item.acl));
    if (item.intention) import_intention(tx, *item.intention, item.remove);
    if (item.query) MESH_TRY_STATUS(import_query(tx, *item.query, item.remove));
    if (item.node) MESH_TRY_STATUS(import_node(tx, *item.node, item.remove));
    if (item.entry) entries.push_back(&item);
    if (!item.remove) import_secret(tx, item);
  }
  return import_entries(tx, std::move(entries));
}

// External nodes become ordinary ones. The other copies are removed, because nothing updates their health.
void adopt_copied_nodes(Transaction& tx) {
  const model::Catalog before = tx.catalog();
  for (const model::Node* node : before.nodes()) {
    if (migration_origin(*node) == model::kFromConsulCatalog) {
      model::Node adopted = *node;
      adopted.meta.erase(model::kMigrationMeta);
      tx.upsert(model::kTableNodes, node->id.text(), std::move(adopted), node);
    } else if (!migration_origin(*node).empty()) {
      erase_node(tx, node->id);
    }
  }
}

Status record_migration(Transaction& tx, model::Migration report) {
  report.started_at = tx.catalog().cluster()->migration->started_at;
  report.synced_at = tx.time();
  const bool complete = report.phase == MigrationPhase::Complete;
  report.completed_at = complete ? std::optional(tx.time()) : std::nullopt;
  report.cutover_index = complete ? tx.index() : 0;
  if (complete) adopt_copied_nodes(tx);
  return change_cluster(tx, [&report](model::Cluster& cluster) { cluster.migration = std::move(report); });
}

}  // namespace

Result<Applied> apply(Transaction& tx, const model::MigrateCommand& body) {
  const MigrationPhase phase = migration_phase(tx.catalog().cluster());
  if (phase == MigrationPhase::Complete)
    return error(Code::Precondition, "the migration is complete; another copy would overwrite newer data");
  if (phase == MigrationPhase::None) MESH_TRY_STATUS(begin_migration(tx));
  MESH_TRY_STATUS(import_items(tx, body.items));
  for (const model::KvEntry& entry : body.keys) tx.put(model::kTableKv, entry.key, encode(entry));
  for (const std::string& key : body.removed_keys)
    if (tx.state().kv().find(key) != nullptr) tx.erase(model::kTableKv, key);
  if (body.keys_hash && *body.keys_hash != tx.state().kv().hash())
    return error(Code::Conflict, "another migrate command changed the keys during this copy; try again");
  if (body.report) MESH_TRY_STATUS(record_migration(tx, *body.report));
  return Applied{};
}

void erase_copy_of_member(Transaction& tx, const model::Node& node) {
  if (migration_phase(tx.catalog().cluster()) != MigrationPhase::Copying) return;
  const model::NodeId* member = tx.state().member_named(node.name);
  const model::Node* copy = tx.catalog().node_by_name(node.name);
  if (member != nullptr && *member == node.id && copy != nullptr && !migration_origin(*copy).empty())
    erase_node(tx, model::NodeId(copy->id));
}

}  // namespace mesh::server
