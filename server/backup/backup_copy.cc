// copy_as_new_cluster (backup_restore.h).
#include <utility>

#include "model/cluster/gossip_keys.h"
#include "model/identity/spiffe.h"
#include "model/releases.h"
#include "net/crypto/crypto.h"
#include "net/crypto/random_uuid.h"
#include "server/backup/backup_restore.h"
#include "server/ca/root.h"
#include "server/fsm/apply.h"
#include "server/state/levels.h"

namespace mesh::server {

namespace {

constexpr std::size_t kCopyBatchBytes = std::size_t{1} << 20;

// An allowlist, so that a table added later cannot leak a credential or a host address into the copy.
// The row comes from a loaded state and therefore decodes.
bool belongs_in_copy(const model::RowChange& row) {
  switch (row.table_id.value()) {
    case model::kTableCluster.value():
    case model::kTableNames.value():
    case model::kTableIntentions.value():
    case model::kTableConfig.value():
    case model::kTablePrincipals.value():
    case model::kTableKv.value():
      return true;
    case model::kTableAcl.value(): {
      const model::AclObject object = decode<model::AclObject>(*row.value).value();
      return object.kind != model::AclKind::Token || object.id == model::kAnonymousAccessor;
    }
    case model::kTableExtendedConfig.value():
      return decode<model::ConfigEntry>(*row.value).value().kind != model::ConfigKind::InlineCertificate;
    case model::kTableGatewayConfig.value():
      return decode<model::ConfigEntry>(*row.value).value().kind != model::ConfigKind::AcmeCertificate;
    case model::kTableQueries.value():
      return decode<model::PreparedQuery>(*row.value).value().session.empty();
    default:
      return false;
  }
}

// The entry stays, because others name it. Without the checksum, `apply` writes the secret again.
void forget_entry_secrets(Bytes& row) {
  model::ConfigEntry entry = decode<model::ConfigEntry>(row).value();
  if (!entry.oidc && !has_external_account(entry)) return;
  entry.sealed_key.clear();
  if (entry.oidc) entry.oidc->client_checksum.clear();
  for (model::GatewayListener& listener : entry.listeners) {
    if (!listener.tls.acme || !listener.tls.acme->external_account) continue;
    listener.tls.acme->external_account->checksum.clear();
    listener.tls.acme->external_account->sealed_key.clear();
  }
  row = encode(entry);
}

Result<State> copy_data(const State& original) {
  State copy;
  for (model::RowCursor cursor; !cursor.done;) {
    for (model::RowChange& row : original.next_rows(cursor, kCopyBatchBytes)) {
      if (!belongs_in_copy(row)) continue;
      if (row.table_id == model::kTableKv) {
        MESH_TRY(entry, decode<model::KvEntry>(*row.value));
        entry.session.clear();
        row.value = encode(entry);
      }
      if (row.table_id == model::kTableNames) {
        MESH_TRY(name, decode<model::Name>(*row.value));
        name.chunks.clear();  // the copy has no instances
        row.value = encode(name);
      }
      if (row.table_id == model::kTablePrincipals) {
        MESH_TRY(principal, decode<model::Principal>(*row.value));
        principal.tokens.clear();
        row.value = encode(principal);
      }
      if (model::is_config_table(row.table_id)) forget_entry_secrets(*row.value);
      MESH_TRY_STATUS(copy.change(row, 0));
    }
  }
  copy.loaded_at(original.catalog().index());
  return copy;
}

// Returns the secret.
std::string add_management_token(Transaction& tx) {
  std::string secret = net::random_uuid();
  model::ManagementToken token;
  token.id = net::random_uuid();
  token.secret_hash = net::sha256(secret);
  token.description = "created by backup restore --as-new-cluster";
  token.created_at = tx.time();
  tx.insert(model::kTableManagementTokens, token.id, token);
  if (cluster_supports(tx.state(), model::kAclTokensLevel)) move_management_tokens(tx);
  return secret;
}

}  // namespace

Result<ClusterImage> copy_as_new_cluster(const State& original, WallTime now) {
  const std::string id = net::random_uuid();
  MESH_TRY(root, make_root(id, model::trust_domain(id, original.catalog().cluster()->domain), now));
  MESH_TRY(data, copy_data(original));
  Transaction tx(std::move(data), {original.catalog().index() + 1, now, {}});
  MESH_TRY_STATUS(change_cluster(tx, [&](model::Cluster& cluster) {
    cluster.id = id;
    cluster.created_at = now;
    cluster.last_server_id = 0;
    cluster.gossip_keys = 0;
    cluster.bootstrap_open = false;
  }));
  original.catalog().name_rows().each(
      {}, [&](const Bytes& name, const model::Name&) { update_mesh_name(tx, name); });
  drop_tombstones(tx);
  CaKey ca_key = CaKey::make();
  tx.insert(model::kTableRoots, root.row.id, root.row);
  tx.insert(model::kTableSealedKeys, root.row.id, ca_key.seal(root.row.id, root.key_pem));
  std::string token = add_management_token(tx);
  return ClusterImage{std::move(tx).finish().state, std::move(ca_key), std::move(root.key_pem),
                      net::random_bytes(model::kGossipKeyBytes), std::move(token)};
}

}  // namespace mesh::server
