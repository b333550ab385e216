#include "server/state/login_tokens.h"

#include <algorithm>
#include <map>
#include <string>
#include <tuple>

namespace mesh::server {
namespace {

std::string login_identity(const model::AclObject& token) {
  std::string identity = token.auth_method;
  const auto add = [&identity](char kind, const std::string& name) { ((identity += '\0') += kind) += name; };
  for (const model::AclLink& policy : token.policies) add('p', policy.id);
  for (const model::AclLink& role : token.roles) add('r', role.id);
  for (const model::AclServiceIdentity& service : token.services) add('s', service.name);
  for (const model::AclNodeIdentity& node : token.nodes) add('n', node.name);
  for (const model::AclTemplatedPolicy& policy : token.templated) add('t', encode(policy));
  return identity;
}

}  // namespace

std::vector<Bytes> evictable_login_tokens(const model::Catalog& catalog, const model::AclObject& login) {
  using Tokens = std::vector<const model::AclObject*>;
  std::map<std::string, Tokens> by_identity;
  catalog.acl_rows().each({}, [&](const Bytes&, const model::AclObject& row) {
    if (row.kind == model::AclKind::Token && !row.auth_method.empty() && !row.expires_at &&
        row.id != login.id)
      by_identity[login_identity(row)].push_back(&row);
  });
  Tokens* tokens = &by_identity[login_identity(login)];
  std::size_t kept = kLoginTokensKept;
  Tokens& most = std::ranges::max_element(by_identity, {}, [](const auto& entry) {
                   return entry.second.size();
                 })->second;
  if (most.size() > kLoginTokensKeptFromOthers) {
    tokens = &most;
    kept = kLoginTokensKeptFromOthers;
  }
  if (tokens->size() <= kept) return {};
  Tokens oldest(std::min(tokens->size() - kept, kLoginEvictionsMax));
  std::partial_sort_copy(tokens->begin(), tokens->end(), oldest.begin(), oldest.end(),
                         [](const model::AclObject* a, const model::AclObject* b) {
                           return std::tie(a->create_index, a->id) < std::tie(b->create_index, b->id);
                         });
  std::vector<Bytes> keys;
  for (const model::AclObject* token : oldest) keys.push_back(model::acl_key(token->kind, token->id));
  return keys;
}

}  // namespace mesh::server
