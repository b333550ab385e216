// Command time: how it advances, and how it is lowered after a clock was wrong.
#include <algorithm>
#include <utility>
#include <vector>

#include "model/config/config.h"
#include "model/rpc/protocol.h"
#include "server/fsm/apply.h"
#include "server/state/levels.h"
#include "server/state/members.h"

namespace mesh::server {

namespace {

constexpr Duration kTimeJumpMin = hours(24);  // hosts renew their certificates more often

bool is_time_jump(const Transaction& tx) {
  const WallTime before = tx.state().time();
  return before != WallTime() && tx.time() - before > kTimeJumpMin &&
         cluster_supports(tx.state(), model::kTimeResetLevel);
}

// Ends the tokens and grants that have expired at tx.time(), and that would be valid again at `to`.
void end_expired_credentials(Transaction& tx, WallTime to) {
  const State before = tx.state();
  const auto revives = [&](WallTime expiry) { return to < expiry && expiry <= tx.time(); };
  for (const model::AclObjectPtr& token : before.catalog().acl_objects(model::AclKind::Token))
    if (token->has_expired(tx.time())) tx.erase(model::kTableAcl, model::acl_key(token->kind, token->id));
  before.join_tokens().each({}, [&](const Bytes& id, const model::JoinToken& token) {
    if (revives(token.expires_at)) tx.erase(model::kTableJoinTokens, id);
  });
  for (const model::Grant* grant : before.catalog().grants())
    if (!grant->ended_at && revives(grant->until)) tx.erase(model::kTableGrants, grant->id);
  for (const model::Peering* peering : before.catalog().peerings()) {
    if (!revives(peering->token_expires_at.value_or(to))) continue;
    model::Peering closed = *peering;
    closed.token_hash.clear();
    closed.used_token_hash.clear();
    closed.token_expires_at = to;
    tx.upsert(model::kTablePeerings, peering->name, std::move(closed), peering);
  }
}

// A credential that was issued at a false time keeps the lifetime that it had left at `from`.
void redate_credentials(Transaction& tx, WallTime from, WallTime to) {
  const State before = tx.state();
  const auto redate = [&](WallTime& created, WallTime& expiry) {
    created = to;
    expiry = to + (std::max(expiry, from) - from);
  };
  for (const model::AclObjectPtr& token : before.catalog().acl_objects(model::AclKind::Token)) {
    if (token->created_at <= to + model::kClockErrorMin || !token->expires_at) continue;
    model::AclObject next = *token;
    redate(next.created_at, next.expires_at.value());
    tx.upsert(model::kTableAcl, model::acl_key(token->kind, token->id), std::move(next), token.get());
  }
  before.join_tokens().each({}, [&](const Bytes& id, const model::JoinToken& token) {
    if (token.created_at <= to + model::kClockErrorMin) return;
    model::JoinToken next = token;
    redate(next.created_at, next.expires_at);
    tx.upsert(model::kTableJoinTokens, id, std::move(next), &token);
  });
  for (const model::Grant* grant : before.catalog().grants()) {
    if (grant->created_at <= to + model::kClockErrorMin || grant->ended_at) continue;
    model::Grant next = *grant;
    redate(next.created_at, next.until);
    tx.upsert(model::kTableGrants, grant->id, std::move(next), grant);
  }
  // A peering token has no creation time, so each one that outlasts `from` is shortened.
  for (const model::Peering* peering : before.catalog().peerings()) {
    const WallTime expiry = peering->token_expires_at.value_or(from);
    if (expiry <= from) continue;
    model::Peering next = *peering;
    next.token_expires_at = to + (expiry - from);
    tx.upsert(model::kTablePeerings, peering->name, std::move(next), peering);
  }
}

// A period that starts in the future would delay reaping, failover or the retirement of a root.
void redate_periods(Transaction& tx, WallTime to) {
  const State before = tx.state();
  before.members().each({}, [&](const Bytes&, const model::Member& member) {
    if (member.down_since.value_or(to) > to) set_down_since(tx, member.node_id, to);
  });
  for (const model::Peering* peering : before.catalog().peerings()) {
    if (peering->status.stale_since.value_or(to) <= to) continue;
    model::Peering next = *peering;
    next.status.stale_since = to;
    tx.upsert(model::kTablePeerings, peering->name, std::move(next), peering);
  }
  for (const model::CaRoot* root : before.catalog().roots()) {
    if (root->trusted_until.value_or(to) <= to + kRootKept) continue;
    model::CaRoot next = *root;
    next.trusted_until = to + kRootKept;
    tx.upsert(model::kTableRoots, root->id, std::move(next), root);
  }
}

// History keys are ordered by time. An entry from the future gets the time of its successor, which keeps
// the entries in the order of the log.
void redate_history(Transaction& tx, model::HistoryPart part, WallTime to) {
  const HistoryTable before = tx.state().history();
  const Bytes start = model::history_key(part);
  std::vector<std::pair<const Bytes*, const model::HistoryEntry*>> rows;
  before.rows().each(
      start, [&](const Bytes& key, const model::HistoryEntry& entry) { rows.emplace_back(&key, &entry); });
  WallTime limit = to;
  for (auto row = rows.rbegin(); row != rows.rend(); ++row) {
    const auto [key, entry] = *row;
    limit = std::min(limit, entry->time);
    Bytes new_key = start;
    if (*key != start) {
      new_key = model::history_key(part, limit, entry->index, 0);
      const std::size_t position = start.size() + sizeof(std::uint64_t);  // what follows the time
      new_key.replace(position, Bytes::npos, *key, position);
    }
    if (new_key == *key && limit == entry->time) continue;
    model::HistoryEntry redated = *entry;
    redated.time = limit;
    if (new_key != *key) tx.erase(model::kTableHistory, *key);
    tx.put(model::kTableHistory, std::move(new_key), encode(redated));
  }
}

}  // namespace

void advance_time(Transaction& tx) {
  if (tx.state().time() == tx.time()) return;
  Clock clock = tx.state().clock();
  if (is_time_jump(tx)) clock.jumped_at = tx.time();
  clock.time = std::max(clock.time, tx.time());
  clock.lowered = tx.time() < clock.time ? std::optional(tx.time()) : std::nullopt;
  tx.put(model::kTableClock, {}, encode(clock));
}

bool is_time_doubtful(const Transaction& tx) {
  return is_time_jump(tx) || follows_time_jump(tx.state(), tx.time());
}

Result<Applied> apply(Transaction& tx, const model::TimeResetCommand& body) {
  const WallTime highest = tx.state().clock().time;
  if (body.to >= (body.provisional ? tx.time() : highest)) return Applied{false, {}};
  end_expired_credentials(tx, body.to);
  Clock clock;
  if (body.provisional) {
    clock.time = highest;
    clock.lowered = body.to;
  } else {
    redate_credentials(tx, highest, body.to);
    redate_periods(tx, body.to);
    for (std::size_t part = 0; part < model::kHistoryParts; ++part)
      redate_history(tx, static_cast<model::HistoryPart>(part), body.to);
    clock.time = body.to;
  }
  tx.put(model::kTableClock, {}, encode(clock));
  tx.set_time(body.to);
  return Applied{};
}

}  // namespace mesh::server
