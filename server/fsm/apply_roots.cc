// The roots that the mesh trusts: another one signs, one that was replaced goes.
#include "server/fsm/apply.h"
#include "server/state/members.h"

namespace mesh::server {

namespace {

// Join tokens name the root that signed when they were made: whoever has the revoked one's key could pass for a server to hosts that use them.
void drop_older_tokens(Transaction& tx, const model::CaRoot& signing) {
  std::vector<Bytes> older;
  tx.state().join_tokens().each({}, [&](const Bytes& id, const model::JoinToken& token) {
    if (token.create_index < signing.create_index) older.push_back(id);
  });
  for (Bytes& id : older) tx.erase(model::kTableJoinTokens, std::move(id));
}

}  // namespace

// The key of the one before has signed the new root, and is not needed any more.
Result<Applied> apply(Transaction& tx, const model::RootReplaceCommand& body) {
  const std::vector<const model::CaRoot*> roots = tx.catalog().roots();
  const model::CaRoot* signing = active_root(roots);
  if (signing == nullptr || signing->id != body.replaces) return error(Code::Conflict, "the root was replaced meanwhile: look, and try again");
  if (roots.size() > 1)
    return error(Code::Precondition, "the root before this one is still trusted, for certificates that hosts may have: revoke it, or wait until it goes");
  const model::CaRoot before = *signing;
  model::CaRoot retiring = before;
  retiring.active = false;
  retiring.trusted_until = tx.highest_time() + kRootKept;
  tx.upsert(model::kTableRoots, before.id, std::move(retiring), &before);
  tx.erase(model::kTableSealedKeys, before.id);
  tx.insert(model::kTableRoots, body.root.id, body.root);
  tx.insert(model::kTableSealedKeys, body.sealed_key.root_id, body.sealed_key);
  return Applied{true, body.root.id};
}

Result<Applied> apply(Transaction& tx, const model::RootRevokeCommand& body) {
  const std::vector<const model::CaRoot*> roots = tx.catalog().roots();
  for (const model::CaRoot* root : roots) {
    if (root->id != body.root_id) continue;
    if (root->active) return error(Code::Precondition, "this root signs: replace it first");
    drop_older_tokens(tx, *active_root(roots));
    tx.erase(model::kTableRoots, body.root_id);
    return Applied{true, body.root_id};
  }
  return error(Code::NotFound, "no root {}", body.root_id);
}

void drop_ended_roots(Transaction& tx) {
  std::vector<Bytes> ended;
  for (const model::CaRoot* root : tx.catalog().roots())
    if (!root->active && root->trusted_until && *root->trusted_until <= tx.time()) ended.push_back(root->id);
  for (Bytes& id : ended) tx.erase(model::kTableRoots, std::move(id));
}

}  // namespace mesh::server
