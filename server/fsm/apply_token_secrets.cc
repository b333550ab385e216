// The setting for readable token secrets, and the table of encrypted secrets.
#include "server/fsm/apply.h"

namespace mesh::server {
namespace {

// Whether the secret's token or prepared query still exists and has this secret.
bool is_secret_in_use(const model::Catalog& catalog, const TokenSecret& stored) {
  const std::string_view owner = stored.owner;
  const std::string_view id = owner.substr(owner.find('/') + 1);
  if (owner.starts_with(model::kQueryOwnerPrefix)) {
    const model::PreparedQuery* query = catalog.queries().find(id);
    return query != nullptr && query->token_hash == stored.secret_hash;
  }
  const model::AclObjectPtr token = catalog.acl_object(model::AclKind::Token, id);
  return token != nullptr && token->secret_hash == stored.secret_hash;
}

// Empty unless the row is a token, a prepared query or a secret.
std::string secret_owner_of(const model::RowChange& row) {
  if (row.table_id == model::kTableTokenSecrets) return row.key;
  if (row.table_id == model::kTableQueries) return model::query_secret_owner(row.key);
  if (row.table_id != model::kTableAcl) return {};
  const Bytes prefix = model::acl_key(model::AclKind::Token, {});
  return row.key.starts_with(prefix) ? model::token_secret_owner(row.key.substr(prefix.size())) : "";
}

}  // namespace

Result<Applied> apply(Transaction& tx, const model::AclSecretsCommand& body) {
  const bool readable = body.secrets == model::SecretStorage::Readable;
  if (readable == tx.catalog().has_readable_secrets()) return Applied{};
  if (readable)
    tx.insert(model::kTableAclSettings, {}, model::AclSettings{.secrets = model::SecretStorage::Readable});
  else
    tx.erase(model::kTableAclSettings, {});
  return Applied{};
}

void store_token_secret(Transaction& tx, const TokenSecret& secret) {
  if (secret.sealed.empty() || !tx.catalog().has_readable_secrets()) return;
  tx.put(model::kTableTokenSecrets, secret.owner, encode(secret));
}

void drop_unused_token_secrets(Transaction& tx) {
  const model::RowTable<TokenSecret>& secrets = tx.state().token_secrets();
  if (secrets.size() == 0) return;
  std::vector<Bytes> unused;
  if (tx.catalog().has_readable_secrets()) {
    for (const model::RowChange& row : tx.changes()) {
      const TokenSecret* stored = secrets.find(secret_owner_of(row));
      if (stored != nullptr && !is_secret_in_use(tx.catalog(), *stored)) unused.push_back(stored->owner);
    }
  } else {
    secrets.each({}, [&unused](const Bytes& owner, const TokenSecret&) { unused.push_back(owner); });
  }
  for (Bytes& owner : unused) tx.erase(model::kTableTokenSecrets, std::move(owner));
}

}  // namespace mesh::server
