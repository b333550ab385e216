// Grants: who may call whom for a time, past the intentions.
#include <algorithm>

#include "base/uuid.h"
#include "model/names.h"
#include "server/state/agent_levels.h"
#include "server/fsm/apply.h"

namespace mesh::server {

namespace {

// A new row takes the place of the oldest that is over, once there are kGrantsMax.
Status make_room(Transaction& tx) {
  const model::Catalog before = tx.catalog();
  const std::vector<const model::Grant*> grants = before.grants();
  if (grants.size() < model::kGrantsMax) return {};
  const model::Grant* oldest = nullptr;
  for (const model::Grant* grant : grants) {
    if (!is_in_force(*grant, tx.time()) && (oldest == nullptr || grant->create_index < oldest->create_index)) oldest = grant;
  }
  if (oldest == nullptr) return error(Code::Overloaded, "{} grants are in force: end some, or write intentions", grants.size());
  tx.erase(model::kTableGrants, oldest->id);
  return {};
}

}  // namespace

Result<Applied> apply(Transaction& tx, const model::GrantPutCommand& body) {
  if (body.grant.all_nodes) MESH_TRY_STATUS(check_agents_enforce(tx.state(), model::kNodeWildcardLevel, "rules for node/*"));
  MESH_TRY_STATUS(bind_rule_source(tx, body.grant.source));
  MESH_TRY_STATUS(make_room(tx));
  model::Grant grant = body.grant;
  grant.id = tx.next_uuid().to_string();
  const std::string id = grant.id;
  tx.insert(model::kTableGrants, id, std::move(grant));
  return Applied{true, id};
}

Result<Applied> apply(Transaction& tx, const model::GrantEndCommand& body) {
  const model::Catalog before = tx.catalog();
  std::string last;
  for (const model::Grant* grant : before.grants()) {
    if (!is_in_force(*grant, body.at) || !model::same_name(grant->source, body.source) || !model::same_name(grant->destination, body.destination)) continue;
    model::Grant ended = *grant;
    ended.ended_at = body.at;
    ended.ended_by = body.by;
    last = grant->id;
    tx.upsert(model::kTableGrants, grant->id, std::move(ended), grant);
  }
  if (last.empty()) return error(Code::NotFound, "no grant from {} to {} is in force", body.source, body.destination);
  return Applied{true, last};
}

}  // namespace mesh::server
