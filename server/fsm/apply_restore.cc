// A saved state comes back into a running cluster (docs/internals/formats/snapshot.md), and a cluster that lost its quorum goes on with
// one server.
#include <algorithm>
#include <tuple>

#include "base/mutant.h"
#include "model/releases.h"
#include "model/routing/gateway_secrets.h"
#include "server/state/agent_levels.h"
#include "server/state/levels.h"
#include "server/state/long_keys.h"
#include "server/fsm/apply.h"

namespace mesh::server {

namespace {

constexpr std::size_t kPieceBytes = 1024 * 1024;  // of the present state at a time
constexpr std::uint64_t kRecoveryGenerationsMin = 1000;  // a restore adds 1, and a recovery jumps to the Unix time

// What a restore brings back. The rest says who is in the mesh now, and stays.
bool is_restored(model::TableId table) {
  if (MESH_MUTANT(RestoreTakesServers) && table == model::kTableServers) return true;
  return model::descriptor_of(table).on_restore == model::OnRestore::Replace;
}

auto place_of(const model::RowChange& row) { return std::tie(row.table_id, row.key); }

Status check_cluster(const Transaction& tx, const model::RestoreCommand& body) {
  const model::Cluster* cluster = tx.catalog().cluster();
  if (cluster != nullptr && cluster->id == body.cluster_id) return {};
  return error(Code::Precondition, "the saved state is of cluster {}, and this is {}: a state comes back into its own cluster only",
               body.cluster_id, cluster == nullptr ? "none yet" : cluster->id);
}

void drop_staged(Transaction& tx) {
  std::vector<Bytes> keys;
  tx.state().restore_chunks().each({}, [&](const Bytes& key, const RestoreChunk&) { keys.push_back(key); });
  for (Bytes& key : keys) tx.erase(model::kTableRestore, std::move(key));
}

// The last chunk that this restore has staged; null: none.
std::shared_ptr<const RestoreChunk> last_chunk(const Transaction& tx, ByteView restore_id) {
  const model::RowTable<RestoreChunk>& staged = tx.state().restore_chunks();
  Bytes key;
  if (staged.size() != 0) append_be64(key, staged.size() - 1);
  std::shared_ptr<const RestoreChunk> last = staged.size() == 0 ? nullptr : staged.share(key);
  return last != nullptr && last->restore_id == restore_id ? last : nullptr;
}

Status stage(Transaction& tx, const model::RestoreCommand& body) {
  if (body.sequence == 0) drop_staged(tx);
  const std::shared_ptr<const RestoreChunk> last = last_chunk(tx, body.restore_id);
  if (body.sequence != (last == nullptr ? 0 : last->sequence + 1))
    return error(Code::Conflict, "this restore was overtaken by another one, or took too long: begin again");
  RestoreChunk chunk;
  chunk.sequence = body.sequence;
  chunk.restore_id = body.restore_id;
  chunk.begun_at = last == nullptr ? tx.time() : last->begun_at;
  chunk.bytes = body.rows.size() + (last == nullptr ? 0 : last->bytes);
  chunk.rows = body.rows;
  if (chunk.bytes > kRestoreBytesMax) return error(Code::Overloaded, "a saved state of more than {} bytes", kRestoreBytesMax);
  Bytes key;
  append_be64(key, chunk.sequence);
  tx.put(model::kTableRestore, std::move(key), encode(chunk));
  return {};
}

// What was staged and is to come back, in order of place; checked against the hashes of the file's end.
Result<std::vector<model::RowChange>> staged_rows(const Transaction& tx, const model::RestoreCommand& body, Bytes& cluster_row) {
  std::vector<model::RowChange> out;
  model::SnapshotTally tally;
  Status status;
  tx.state().restore_chunks().each({}, [&](const Bytes&, const RestoreChunk& chunk) {
    auto changes = decode<model::ChangeSet>(chunk.rows);
    if (!changes.ok()) status = changes.error();
    if (!status.ok()) return false;
    for (model::RowChange& row : changes->rows) {
      if (!row.value || (!out.empty() && place_of(row) <= place_of(out.back()))) status = error(Code::Corrupt, "rows of a saved state are out of order");
      if (!status.ok()) return false;
      if (row.table_id == model::kTableCluster) cluster_row = *row.value;
      if (!is_restored(row.table_id)) continue;
      tally.add(row);
      out.push_back(std::move(row));
    }
    return true;
  });
  if (!status.ok()) return status.error();
  std::vector<model::TableHash> expected;
  for (const model::TableHash& each : body.hashes)
    if (is_restored(each.table_id)) expected.push_back(each);
  std::vector<model::TableHash> found;
  for (const model::SnapshotTable& each : tally.end().tables) found.push_back({each.table_id, each.hash});
  if (found != expected) return error(Code::Corrupt, "the rows that arrived are not those of the saved state");
  return out;
}

// A saved ACME certificate is older than the present one, and may have expired or been replaced for its key.
bool is_obtained_certificate(const model::Catalog& catalog, const model::RowChange& row) {
  constexpr model::ConfigKind kKind = model::ConfigKind::AcmeCertificate;
  return row.table_id == model::config_table(kKind) && model::config_key_kind(row.key) == kKind &&
         !catalog.config_rows(row.table_id).find(row.key)->certificate.empty();
}

// Changes what differs and nothing else.
Status exchange_rows(Transaction& tx, std::vector<model::RowChange> saved) {
  const State before = tx.state();
  auto next = saved.begin();
  for (model::RowCursor cursor; !cursor.done;) {
    for (model::RowChange& row : before.next_rows(cursor, kPieceBytes)) {
      if (!is_restored(row.table_id)) continue;
      for (; next != saved.end() && place_of(*next) < place_of(row); ++next) MESH_TRY_STATUS(tx.put_foreign(std::move(*next)));
      const bool stays = is_obtained_certificate(before.catalog(), row);
      if (next == saved.end() || place_of(*next) != place_of(row)) {
        const bool held = row.table_id == model::kTableKv && !before.kv().find(row.key)->session().empty();
        if (!held && !stays) tx.erase(row.table_id, std::move(row.key));
        continue;
      }
      if (next->value != row.value && !stays) MESH_TRY_STATUS(tx.put_foreign(std::move(*next)));
      ++next;
    }
  }
  for (; next != saved.end(); ++next) MESH_TRY_STATUS(tx.put_foreign(std::move(*next)));
  return {};
}

// Who holds which lock stays as it is, since the saved state does not know who lives. So does a key that is held.
void keep_locks(const State& now, std::vector<model::RowChange>& saved) {
  for (model::RowChange& row : saved) {
    if (row.table_id != model::kTableKv) continue;
    Result<model::KvEntry> entry = decode<model::KvEntry>(*row.value);
    if (!entry.ok()) continue;  // refused when it is written
    const model::KvEntry lock = now.kv().entry(row.key).value_or(model::KvEntry{});
    if (entry->session == lock.session && entry->lock_index >= lock.lock_index) continue;
    entry->session = lock.session;
    entry->lock_index = std::max(entry->lock_index, lock.lock_index);
    row.value = encode(*entry);
  }
}

// Retains a provider's present cookie key. If the provider was deleted or has another client, it gets a new key.
Status keep_cookie_key(const Transaction& tx, bool recovered, model::RowChange& row) {
  MESH_TRY(saved, decode<model::ConfigEntry>(*row.value));
  if (!saved.oidc || saved.sealed_key.empty()) return {};
  const model::ConfigEntry* present = tx.catalog().config_entry(saved.kind, saved.name);
  if (present != nullptr && present->sealed_key == saved.sealed_key) return {};
  model::CookieKeyOverride key{.restore_index = tx.index()};
  if (!recovered && present != nullptr && present->oidc && !present->sealed_key.empty() && present->issuer == saved.issuer &&
      present->oidc->client_id == saved.oidc->client_id) {
    MESH_TRY(earlier, decode<model::CookieKeyOverride>(present->sealed_key));
    key = earlier == model::CookieKeyOverride{} ? model::CookieKeyOverride{.source = present->sealed_key} : earlier;
    saved.oidc->cookie_key_version = present->oidc->cookie_key_version;
  }
  MESH_TRY(sealed, decode<model::SealedKey>(saved.sealed_key));
  saved.sealed_key = encode(sealed) + encode(key);
  row.value = encode(saved);
  return {};
}

// Browser sessions, logins and uses of join tokens do not return. Their rightful holders can obtain new ones.
Status drop_ended_credentials(const Transaction& tx, ByteView cluster_row, std::vector<model::RowChange>& saved) {
  if (!cluster_supports(tx.state(), model::kEndedCredentialsLevel)) return {};
  // After a recovery the present state may be the older one: its cookie key may have ended, and a missing token may not have.
  MESH_TRY(cluster, decode<model::Cluster>(cluster_row));
  const bool recovered = tx.catalog().cluster()->generation > cluster.generation + kRecoveryGenerationsMin;
  for (model::RowChange& row : saved) {
    if (model::is_config_table(row.table_id) && model::config_key_kind(row.key) == model::ConfigKind::JwtProvider) {
      MESH_TRY_STATUS(keep_cookie_key(tx, recovered, row));
    } else if (row.table_id == model::kTableJoinTokens) {
      const model::JoinToken* present = tx.state().join_token(row.key);
      MESH_TRY(token, decode<model::JoinToken>(*row.value));
      if (present == nullptr && !recovered) row.value.reset();
      if (present != nullptr && present->uses_left < token.uses_left) row.value = encode(*present);
    } else if (row.table_id == model::kTableAcl && !recovered) {
      MESH_TRY(object, decode<model::AclObject>(*row.value));
      const bool is_login = object.kind == model::AclKind::Token && !object.auth_method.empty();
      if (is_login && tx.catalog().acl_object(object.kind, object.id) == nullptr) row.value.reset();
    }
  }
  std::erase_if(saved, [](const model::RowChange& row) { return !row.value; });
  return {};
}

Status raise_generation(Transaction& tx, std::uint64_t at_least = 0) {
  return change_cluster(tx, [&](model::Cluster& cluster) {
    cluster.generation = std::max(cluster.generation + 1, at_least);
    cluster.restored_index = tx.index();
  });
}

// Nodes that were removed from the mesh since the state was saved.
void erase_removed_nodes(Transaction& tx) {
  std::vector<model::NodeId> gone;
  tx.state().members().each({}, [&](const Bytes&, const model::Member& member) {
    if (member.revoked_at && tx.catalog().node(member.node_id) != nullptr) gone.push_back(member.node_id);
  });
  for (const model::NodeId& node : gone) erase_node(tx, node);
}

// Erases restored nodes whose agent the cluster has forgotten, or whose name now belongs to another host. Nothing would
// update their health, and they would keep that host out of the catalog.
void erase_former_nodes(Transaction& tx, const model::Catalog& before) {
  if (!cluster_supports(tx.state(), model::kFormerNodesLevel)) return;
  const model::Catalog restored = tx.catalog();
  for (const model::Node* node : restored.nodes()) {
    if (before.node(node->id) != nullptr || tx.state().member(node->id) != nullptr) continue;
    const model::NodeId* named = tx.state().member_named(node->name);
    const bool name_taken = named != nullptr && !tx.state().member(*named)->revoked_at;
    if (name_taken || !node->version.empty()) erase_node(tx, node->id);
  }
}

Status commit(Transaction& tx, const model::RestoreCommand& body) {
  const std::shared_ptr<const RestoreChunk> last = last_chunk(tx, body.restore_id);
  if (last == nullptr || last->sequence + 1 != body.sequence)
    return error(Code::Conflict, "this restore was overtaken by another one, or took too long: begin again");
  Bytes cluster_row;
  MESH_TRY(saved, staged_rows(tx, body, cluster_row));
  keep_locks(tx.state(), saved);
  MESH_TRY_STATUS(drop_ended_credentials(tx, cluster_row, saved));
  const model::Catalog before = tx.catalog();
  MESH_TRY_STATUS(exchange_rows(tx, std::move(saved)));
  MESH_TRY_STATUS(check_restored_rules(tx.state()));
  MESH_TRY_STATUS(check_restored_keys(tx.state()));
  end_grants_of_replaced_principals(tx, before);
  erase_removed_nodes(tx);
  erase_former_nodes(tx, before);
  MESH_TRY_STATUS(raise_generation(tx));
  drop_staged(tx);
  return {};
}

}  // namespace

Result<Applied> apply(Transaction& tx, const model::RestoreCommand& body) {
  MESH_TRY_STATUS(check_cluster(tx, body));
  switch (body.op) {
    case model::RestoreOp::Rows:
      MESH_TRY_STATUS(stage(tx, body));
      break;
    case model::RestoreOp::Commit:
      MESH_TRY_STATUS(commit(tx, body));
      update_names_routed_to_peers(tx);
      break;
    case model::RestoreOp::Abort:
      if (last_chunk(tx, body.restore_id) != nullptr) drop_staged(tx);
      break;
  }
  return Applied{true, body.cluster_id};
}

void drop_stale_restore(Transaction& tx) {
  const model::RowTable<RestoreChunk>& staged = tx.state().restore_chunks();
  if (staged.size() != 0 && tx.time() - staged.rows().begin()->second.value->begun_at > kRestoreKept) drop_staged(tx);
}

Result<Applied> apply(Transaction& tx, const model::RecoverCommand& body) {
  const model::Server* stays = tx.catalog().server_on(body.node_id);
  if (stays == nullptr || stays->server_id != body.server_id)
    return error(Code::Precondition, "server {} on node {} is none of this cluster", body.server_id, body.node_id.text());
  std::vector<model::NodeId> lost;
  for (const model::Server* server : tx.catalog().servers())
    if (server->node_id != body.node_id) lost.push_back(server->node_id);
  for (const model::NodeId& node : lost) revoke_member(tx, node);
  update_mesh_gateways(tx);
  // The state may be an old one, and agents may have seen later generations: no clock has seen the present.
  MESH_TRY_STATUS(raise_generation(tx, static_cast<std::uint64_t>(std::chrono::floor<seconds>(tx.time().time_since_epoch()).count())));
  drop_staged(tx);
  return Applied{true, body.node_id.text()};
}

}  // namespace mesh::server
