// Tokens, policies and roles, and the mode of the API.
#include "base/text/time_text.h"
#include "model/names.h"
#include "model/acl/permit.h"
#include "model/releases.h"
#include "server/fsm/apply.h"
#include "server/state/levels.h"

namespace mesh::server {
namespace {

Status check_not_built_in(model::AclKind kind, std::string_view id) {
  for (const model::AclObjectPtr& one : model::built_in_acl())
    if (one->kind == kind && one->id == id) return error(Code::Invalid, "the {} {} is built in, and stays as it is", enum_text(kind), id);
  return {};
}

// By id alone, each once.
Status resolve_links(const model::Catalog& catalog, model::AclKind kind, std::vector<model::AclLink>& links) {
  std::vector<model::AclLink> resolved;
  for (const model::AclLink& link : links) {
    const model::AclObjectPtr found = link.id.empty() ? catalog.acl_named(kind, link.name) : catalog.acl_object(kind, link.id);
    if (found == nullptr) return error(Code::Invalid, "there is no {0} \"{1}\": 'meshctl acl {0} list' shows them", enum_text(kind), link.id.empty() ? link.name : link.id);
    const model::AclLink by_id{.id = found->id};
    if (std::find(resolved.begin(), resolved.end(), by_id) == resolved.end()) resolved.push_back(by_id);
  }
  links = std::move(resolved);
  return {};
}

Status complete_new_token(const Transaction& tx, Duration life, model::AclObject& token) {
  if (token.secret_hash.empty()) return error(Code::Invalid, "a token needs a secret");
  if (tx.catalog().token_with(token.secret_hash) != nullptr) return error(Code::Conflict, "SecretID is already in use");
  token.created_at = tx.time();
  if (life != Duration{}) token.expires_at = tx.time() + life;
  if (token.expires_at.value_or(WallTime::max()) >= tx.time() + model::kAclTokenLifeMin) return {};
  return error(Code::Invalid, "a token lives for {} at least", format_duration(model::kAclTokenLifeMin));
}

Status keep_of_token(const model::AclObject& existing, model::AclObject& token) {
  const bool other_secret = !token.secret_hash.empty() && token.secret_hash != existing.secret_hash;
  if (other_secret || (token.expires_at && token.expires_at != existing.expires_at)) return error(Code::Invalid, "secret and expiry of a token cannot be changed: make another one");
  token.secret_hash = existing.secret_hash;
  token.expires_at = existing.expires_at;
  token.created_at = existing.created_at;
  token.auth_method = existing.auth_method;
  token.user = existing.user;
  return {};
}

void drop_expired_tokens(Transaction& tx) {
  for (Bytes& key : tx.state().expiries().keys_until(model::kTableAcl, tx.time()))
    if (tx.catalog().acl_rows().find(key)->kind == model::AclKind::Token) tx.erase(model::kTableAcl, std::move(key));
}

void erase_of_method(Transaction& tx, std::string_view name) {
  for (const model::AclKind kind : {model::AclKind::Token, model::AclKind::BindingRule})
    for (const model::AclObjectPtr& one : tx.catalog().acl_objects(kind))
      if (model::same_name(one->auth_method, name)) tx.erase(model::kTableAcl, model::acl_key(kind, one->id));
}

Status check_acl_place(const model::Catalog& catalog, const model::AclPutCommand& body, const model::AclObject* existing) {
  const model::AclObject& object = body.object;
  if (body.bootstrap) MESH_TRY_STATUS(model::check_bootstrap(catalog));
  if (body.replace && existing == nullptr) return error(Code::NotFound, "there is no {} {}", enum_text(object.kind), object.id);
  if (!body.replace && existing != nullptr) return error(Code::Conflict, "the ID {} is already in use", object.id);
  if (!object.auth_method.empty() && catalog.acl_named(model::AclKind::AuthMethod, object.auth_method) == nullptr)
    return error(Code::Invalid, "there is no auth method \"{}\"", object.auth_method);
  if (object.kind == model::AclKind::Token || object.kind == model::AclKind::BindingRule) return {};
  if (object.method && existing != nullptr && existing->name != object.name) return error(Code::Invalid, "an auth method keeps its name");
  const model::AclObjectPtr named = catalog.acl_named(object.kind, object.name);
  if (named != nullptr && named.get() != existing) return error(Code::Conflict, "a {} with Name \"{}\" already exists", enum_text(object.kind), object.name);
  return check_not_built_in(object.kind, object.id);
}

// The percentage of the limits that a write may fill. Clients that never log out leave tokens without expiry behind, which must not
// block other logins. Deleting them could break a client that still runs.
std::size_t acl_share(const State& state, const model::AclObject& object) {
  constexpr std::size_t kAclExpiringLoginsShare = 95;
  if (object.kind != model::AclKind::Token || object.auth_method.empty()) return 100;
  return object.expires_at && cluster_supports(state, model::kExpiringLoginsLevel) ? kAclExpiringLoginsShare : model::kAclLoginsShare;
}

bool acl_cas_matches(const model::AclObjectPtr& stored, std::optional<std::uint64_t> cas) {
  return !cas || *cas == (stored == nullptr ? 0 : stored->modify_index);
}

}  // namespace

Result<Applied> apply(Transaction& tx, const model::AclPutCommand& body) {
  if (!acl_cas_matches(tx.catalog().acl_object(body.object.kind, body.object.id), body.cas))
    return Applied{false, {}};
  drop_expired_tokens(tx);
  model::AclObject object = body.object;
  const model::AclObjectPtr existing = tx.catalog().acl_object(object.kind, object.id);
  MESH_TRY_STATUS(check_acl_place(tx.catalog(), body, existing.get()));
  MESH_TRY_STATUS(resolve_links(tx.catalog(), model::AclKind::Policy, object.policies));
  MESH_TRY_STATUS(resolve_links(tx.catalog(), model::AclKind::Role, object.roles));
  if (object.kind == model::AclKind::Token) MESH_TRY_STATUS(existing != nullptr ? keep_of_token(*existing, object) : complete_new_token(tx, body.life, object));
  if (!object.secret_hash.empty()) MESH_TRY_STATUS(change_cluster(tx, [](model::Cluster& cluster) { cluster.bootstrap_open = false; }));
  if (object.id.empty()) object.id = tx.next_uuid().to_string();
  const std::size_t bytes_before = tx.catalog().acl_bytes();
  tx.upsert(model::kTableAcl, model::acl_key(object.kind, object.id), object, existing.get());
  store_token_secret(tx, {model::token_secret_owner(object.id), object.secret_hash, body.sealed_secret});
  if (body.person) MESH_TRY_STATUS(add_person_login(tx, *body.person, object.id));
  const std::size_t share = acl_share(tx.state(), object);
  const bool full = 100 * tx.catalog().acl_rows().size() > share * model::kAclObjectsMax || 100 * tx.catalog().acl_bytes() > share * model::kAclBytesMax;
  if (!full || tx.catalog().acl_bytes() <= bytes_before) return Applied{true, object.id};
  return error(Code::Overloaded, "tokens, policies and roles are {} and take {} MiB at most: delete some", model::kAclObjectsMax, model::kAclBytesMax >> 20);
}

Result<Applied> apply(Transaction& tx, const model::AclDeleteCommand& body) {
  MESH_TRY_STATUS(check_not_built_in(body.kind, body.id));
  const model::AclObjectPtr gone = tx.catalog().acl_object(body.kind, body.id);
  if (!acl_cas_matches(gone, body.cas)) return Applied{false, {}};
  if (gone != nullptr) tx.erase(model::kTableAcl, model::acl_key(body.kind, body.id));
  if (gone != nullptr && gone->method) erase_of_method(tx, gone->name);
  return Applied{true, body.id};
}

Result<Applied> apply(Transaction& tx, const model::AclModeCommand& body) {
  MESH_TRY_STATUS(change_cluster(tx, [&body](model::Cluster& cluster) { cluster.acl_mode = body.mode; }));
  return Applied{};
}

void move_management_tokens(Transaction& tx) {
  const State before = tx.state();  // keeps alive what the loop looks at
  before.management_tokens().each({}, [&tx](const Bytes& key, const model::ManagementToken& old) {
    model::AclObject token{.id = old.id, .description = old.description, .policies = {{.id = std::string(model::kManagementPolicyId)}}};
    token.secret_hash = old.secret_hash;
    token.created_at = old.created_at;
    tx.insert(model::kTableAcl, model::acl_key(token.kind, token.id), token);
    tx.erase(model::kTableManagementTokens, key);
  });
}

}  // namespace mesh::server
