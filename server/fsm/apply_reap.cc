// Reaping of vanished agents, and the record of when a host went down.
#include "server/fsm/apply.h"
#include "server/state/levels.h"
#include "server/state/members.h"

namespace mesh::server {

namespace {

constexpr std::size_t kEphemeralPrunedMax = 128;

// Below kMemberPruningLevel only.
void prune_ephemeral_members(Transaction& tx) {
  for (Bytes& id : tx.state().expiries().keys_until(model::kTableMembers, tx.time() - kRevokedAgentRetention,
                                                    kEphemeralPrunedMax))
    tx.erase(model::kTableMembers, std::move(id));
}

// A revoked host can return only by joining again, which checks that it can enforce the rules in effect.
void prune_member(Transaction& tx, const model::NodeId& id) {
  const model::Member* member = tx.state().member(id);
  if (member == nullptr || is_time_doubtful(tx)) return;
  if (is_reaped(tx.state(), *member))
    revoke_member(tx, id);
  else if (is_record_expired(tx.state(), *member, tx.time()))
    tx.erase(model::kTableMembers, id.text());
}

}  // namespace

void set_down_since(Transaction& tx, const model::NodeId& node_id, std::optional<WallTime> since) {
  if (!cluster_supports(tx.state(), model::kReapLevel)) return;
  const model::Member* existing = tx.state().member(node_id);
  if (existing->down_since == since) return;
  // The modify index stays: this is not a change of membership, and the history does not record it.
  model::Member member = *existing;
  member.down_since = since;
  tx.put(model::kTableMembers, node_id.text(), encode(member));
}

Result<Applied> apply(Transaction& tx, const model::ReapCommand& body) {
  for (const model::NodeId& id : body.node_ids) {
    const model::Member* member = tx.state().member(id);
    if (member == nullptr || !is_reapable(tx.state(), *member)) continue;
    if (member->ephemeral) {
      revoke_member(tx, id);
    } else {
      set_down_since(tx, id, member->down_since.value_or(tx.time()));
      erase_node(tx, id);
    }
  }
  for (const model::NodeId& id : body.pruned) prune_member(tx, id);
  if (!cluster_supports(tx.state(), model::kMemberPruningLevel)) prune_ephemeral_members(tx);
  return Applied{};
}

}  // namespace mesh::server
