// Intentions.
#include "model/policy/intention_check.h"
#include "model/policy/rule_source.h"
#include "server/state/agent_levels.h"
#include "server/fsm/apply.h"

namespace mesh::server {

Result<Applied> apply(Transaction& tx, const model::IntentionUpsertCommand& body) {
  const model::Catalog before = tx.catalog();
  model::Intention next = body.intention;
  const model::Intention* paired = before.intention_between(next.source, next.destination);
  const model::Intention* existing = next.id.empty() ? paired : before.intention(next.id);
  if (body.cas && *body.cas != (existing == nullptr ? 0 : existing->modify_index)) return Applied{false, {}};
  if (!next.id.empty() && existing == nullptr) return error(Code::NotFound, "no intention {}", next.id);
  if (paired != nullptr && (paired != existing || body.only_new)) {
    return error(Code::Conflict, "duplicate intention found: {} has this source and destination", paired->id);
  }
  next.id = existing != nullptr ? existing->id : tx.next_uuid().to_string();
  const bool wildcard = next.all_nodes.value_or(false);
  // Release 0.1 ranks node/* like an exact name, and its commands must still produce the same rows.
  const bool literal = next.source == model::kAnyNode && !wildcard;
  next.precedence = model::intention_precedence(literal ? "" : next.source, next.destination);
  next.created_at = existing != nullptr ? existing->created_at : tx.time();
  next.updated_at = existing != nullptr ? existing->updated_at : tx.time();
  next.create_index = existing != nullptr ? existing->create_index : 0;
  next.modify_index = existing != nullptr ? existing->modify_index : 0;
  next.updated_by = existing != nullptr ? existing->updated_by : std::string();
  next.entry_index = existing != nullptr ? existing->entry_index : 0;
  if (next.position == 0 && existing != nullptr) next.position = existing->position;
  settle_protection(next, existing, tx.time());
  const std::string id = next.id;
  if (existing != nullptr && next == *existing) return Applied{true, id};
  MESH_TRY_STATUS(bind_rule_source(tx, next.source));
  if (wildcard) MESH_TRY_STATUS(check_agents_enforce(tx.state(), model::kNodeWildcardLevel, "rules for node/*"));
  if (next.protection) MESH_TRY_STATUS(check_agents_enforce(tx.state(), model::kProtectionLevel, "the protection of a service"));
  next.updated_by = body.intention.updated_by;
  next.updated_at = tx.time();
  next.entry_index = 0;
  tx.upsert(model::kTableIntentions, id, std::move(next), existing);
  if (!model::RuleSource::parse(body.intention.source).sameness_group.empty())
    MESH_TRY_STATUS(check_peer_rules(tx.state()));
  return Applied{true, id};
}

Result<Applied> apply(Transaction& tx, const model::IntentionDeleteCommand& body) {
  const model::Catalog before = tx.catalog();
  const model::Intention* found =
      body.id.empty() ? before.intention_between(body.source, body.destination) : before.intention(body.id);
  if (body.cas && (found == nullptr || *body.cas != found->modify_index)) return Applied{false, {}};
  if (found == nullptr) return error(Code::NotFound, "no such intention");
  // A tool that manages a service's intentions, and knows no protection, must not reopen its ports unnoticed.
  if (found->protection && found->protection->stage == model::ProtectionStage::Protected)
    return error(Code::Conflict, "the intention * -> {0} protects {0}; retain it, or run 'meshctl protect --undo {0}' first", found->destination);
  tx.erase(model::kTableIntentions, found->id);
  return Applied{true, found->id};
}

Result<Applied> apply(Transaction& tx, const model::IntentionDefaultCommand& body) {
  const model::AclMode acl_mode = tx.catalog().acl_mode();  // follows the default action unless it is stored
  MESH_TRY_STATUS(change_cluster(tx, [&](model::Cluster& cluster) {
    cluster.acl_mode = acl_mode;
    cluster.default_action = body.action.value_or(model::IntentionAction::Deny);
  }));
  return Applied{true, "default"};
}

}  // namespace mesh::server
