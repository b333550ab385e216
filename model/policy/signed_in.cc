#include "model/policy/signed_in.h"

#include <algorithm>

#include "model/catalog/catalog.h"

namespace mesh::model {

const Principal* person_of_token(const Catalog& catalog, std::string_view accessor, WallTime now) {
  const AclObjectPtr token = catalog.acl_object(AclKind::Token, accessor);
  if (token == nullptr || token->has_expired(now)) return nullptr;
  const Principal* found = nullptr;
  catalog.principals().each(kPersonPrefix, [&](const Bytes&, const Principal& person) {
    if (std::ranges::count(person.tokens, token->id) != 0) found = &person;
    return found == nullptr;
  });
  return found;
}

SignedIn::SignedIn(const Catalog& catalog, WallTime now) {
  catalog.forwarders().each({},
                            [this](const Bytes& node_id, const Forwarder&) { forwarders_.insert(node_id); });
  if (forwarders_.empty()) return;
  catalog.principals().each(kPersonPrefix, [&](const Bytes& name, const Principal& person) {
    for (const std::string& accessor : person.tokens) {
      const AclObjectPtr token = catalog.acl_object(AclKind::Token, accessor);
      if (token == nullptr || token->has_expired(now)) continue;
      names_.emplace(person.id, name);
      tokens_.insert(accessor);
      until_ = std::min(until_, token->expires_at.value_or(until_));
    }
  });
}

bool SignedIn::has_person(std::string_view name) const {
  return std::ranges::any_of(names_, [name](const auto& person) { return person.second == name; });
}

const std::string* SignedIn::name_of(std::string_view id) const {
  const auto found = names_.find(id);
  return found == names_.end() ? nullptr : &found->second;
}

}  // namespace mesh::model
