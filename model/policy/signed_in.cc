#include "model/policy/signed_in.h"

#include <algorithm>

#include "model/catalog/catalog.h"

namespace mesh::model {

std::vector<const AclObject*> live_logins(const Catalog& catalog, const Principal& person, WallTime now) {
  std::vector<const AclObject*> logins;
  for (const std::string& accessor : person.tokens) {
    const AclObject* token = catalog.acl_rows().find(acl_key(AclKind::Token, accessor));
    // A token that is newer than the row has taken the accessor of a login that has ended.
    if (token != nullptr && !token->has_expired(now) && token->create_index <= person.modify_index)
      logins.push_back(token);
  }
  return logins;
}

bool memberships_changed(const Catalog& catalog, const Catalog& older) {
  return std::ranges::any_of(catalog.keys_changed_since(older, kTablePrincipals), [&](const Bytes& key) {
    const Principal* before = older.principals().find(key);
    const Principal* after = catalog.principals().find(key);
    return before == nullptr || after == nullptr || before->id != after->id ||
           before->groups != after->groups;
  });
}

const Principal* person_of_token(const Catalog& catalog, std::string_view accessor, WallTime now) {
  const Principal* found = nullptr;
  catalog.principals().each(kPersonPrefix, [&](const Bytes&, const Principal& person) {
    if (std::ranges::count(person.tokens, accessor) != 0 &&
        std::ranges::count(live_logins(catalog, person, now), accessor, &AclObject::id) != 0)
      found = &person;
    return found == nullptr;
  });
  return found;
}

SignedIn::SignedIn(const Catalog& catalog, WallTime now) {
  catalog.forwarders().each({},
                            [this](const Bytes& node_id, const Forwarder&) { forwarders_.insert(node_id); });
  if (forwarders_.empty()) return;
  catalog.principals().each(kPersonPrefix, [&](const Bytes& name, const Principal& person) {
    for (const AclObject* token : live_logins(catalog, person, now)) {
      names_.emplace(person.id, name);
      tokens_.insert(token->id);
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
