// People, groups and the hosts that forward for them (model/policy/principal.h).
#include <algorithm>
#include <set>

#include "model/acl/group_claim.h"
#include "model/names.h"
#include "model/policy/signed_in.h"
#include "server/fsm/apply.h"
#include "server/state/agent_levels.h"

namespace mesh::server {
namespace {

using model::Principal;

// Folded. Such a name is never given to anybody else, even if a restore has removed its row.
std::set<std::string> principals_in_rules(const Transaction& tx) {
  std::set<std::string> names;
  tx.catalog().intention_rows().each({}, [&names](const Bytes&, const model::Intention& rule) {
    if (model::is_principal_source(rule.source)) names.insert(model::fold_name(rule.source));
  });
  for (const model::Grant* grant : tx.catalog().grants())
    if (model::is_principal_source(grant->source) && is_in_force(*grant, tx.time()))
      names.insert(model::fold_name(grant->source));
  return names;
}

std::vector<std::string> live_accessors(const Transaction& tx, const Principal& person) {
  std::vector<std::string> accessors;
  for (const model::AclObject* token : live_logins(tx.catalog(), person, tx.time()))
    accessors.push_back(token->id);
  return accessors;
}

bool principals_fit(const model::Catalog& catalog) {
  std::size_t bytes = 0;
  catalog.principals().each({}, [&bytes](const Bytes&, const Principal& row) {
    bytes += row.name.size() + row.issuer.size() + row.subject.size();
    for (const std::string& group : row.groups) bytes += group.size();
  });
  return catalog.principals().size() <= model::kPrincipalsMax && bytes <= model::kPrincipalsBytesMax;
}

// If the table is full, it forgets whatever no login and no rule needs.
Status store_principal(Transaction& tx, Principal principal) {
  const model::Catalog before = tx.catalog();
  const std::string key = model::fold_name(principal.name);
  const Principal* existing = before.principals().find(key);
  principal.id = existing != nullptr ? existing->id : tx.next_uuid().to_string();
  tx.upsert(model::kTablePrincipals, key, std::move(principal), existing);
  if (principals_fit(tx.catalog())) return {};
  const std::set<std::string> named = principals_in_rules(tx);
  before.principals().each({}, [&](const Bytes& name, const Principal& row) {
    if (name == key || !live_accessors(tx, row).empty()) return;
    Principal idle = row;
    idle.tokens.clear();
    idle.groups.clear();
    if (named.contains(name))
      tx.upsert(model::kTablePrincipals, name, std::move(idle), &row);
    else
      tx.erase(model::kTablePrincipals, name);
  });
  if (principals_fit(tx.catalog())) return {};
  return error(Code::Overloaded, "the mesh can have {} people and groups, with {} MiB of names; remove some",
               model::kPrincipalsMax, model::kPrincipalsBytesMax >> 20);
}

const Principal* person_with_subject(const model::Catalog& catalog, const Principal& wanted) {
  for (const Principal* person : rows_of(catalog.principals(), model::kPersonPrefix))
    if (person->issuer == wanted.issuer && person->subject == wanted.subject) return person;
  return nullptr;
}

std::string free_person_name(const Transaction& tx, const std::string& wanted) {
  const std::set<std::string> named = principals_in_rules(tx);
  std::string name = wanted;
  for (int n = 2; named.contains(name) || tx.catalog().principals().find(name) != nullptr; ++n)
    name = fmt::format("{}~{}", wanted, n);
  return name;
}

Error bound_otherwise(const Principal& row) {
  return error(Code::Conflict, "{} already stands for the subject {} of {}", row.name, row.subject,
               row.issuer.empty() ? "this mesh" : row.issuer);
}

// A rule names a group as its provider does, which is unambiguous while there is only one.
Status bind_group(Transaction& tx, const std::string& name) {
  const std::set<std::string> issuers = model::issuers_with_groups(tx.catalog());
  if (issuers.empty())
    return error(
        Code::Invalid,
        "{} can match nobody, because no auth method of type oidc maps a claim to {} in ListClaimMappings",
        name, model::kGroupsList);
  if (issuers.size() > 1)
    return error(
        Code::Invalid,
        "the mesh has several identity providers; say which one {} belongs to, with 'meshctl people add'",
        name);
  return store_principal(
      tx, {.name = name, .issuer = *issuers.begin(), .subject = name.substr(model::kGroupPrefix.size())});
}

}  // namespace

Status bind_rule_source(Transaction& tx, const std::string& source) {
  if (!model::is_principal_source(source) || source == model::kAnyPerson) return {};
  const Principal* row = tx.catalog().principals().find(model::fold_name(source));
  if (model::is_person_source(source)) {
    if (row != nullptr) return {};
    return error(Code::Invalid,
                 "the mesh does not know {}; have them sign in once, or use 'meshctl people add'", source);
  }
  if (row == nullptr) return bind_group(tx, source);
  // A provider may tell groups apart by case, which rules do not.
  return row->name == source
             ? Status()
             : error(Code::Invalid, "the mesh knows this group as {}; spell it that way", row->name);
}

Status add_person_login(Transaction& tx, Principal person, const std::string& accessor) {
  const model::Catalog before = tx.catalog();
  if (const Principal* known = person_with_subject(before, person)) {
    person.name = known->name;
    person.tokens = live_accessors(tx, *known);
  } else if (!person.issuer.empty()) {
    person.name = free_person_name(tx, person.name);
  } else if (const Principal* other = before.principals().find(person.name)) {
    return bound_otherwise(*other);
  }
  person.tokens.push_back(accessor);
  if (person.tokens.size() > model::kPersonLoginsMax) {
    tx.erase(model::kTableAcl, model::acl_key(model::AclKind::Token, person.tokens.front()));
    person.tokens.erase(person.tokens.begin());
  }
  return store_principal(tx, std::move(person));
}

void end_grants_of_replaced_principals(Transaction& tx, const model::Catalog& before) {
  for (const model::Grant* grant : before.grants()) {
    const Principal* meant = before.principals().find(model::fold_name(grant->source));
    const Principal* named = tx.catalog().principals().find(model::fold_name(grant->source));
    if (named == nullptr || !is_in_force(*grant, tx.time())) continue;
    if (meant != nullptr && meant->issuer == named->issuer && meant->subject == named->subject) continue;
    model::Grant ended = *grant;
    ended.ended_at = tx.time();
    ended.ended_by = "a restore";
    tx.upsert(model::kTableGrants, grant->id, std::move(ended), grant);
  }
}

Result<Applied> apply(Transaction& tx, const model::PrincipalPutCommand& body) {
  const Principal& wanted = body.principal;
  const bool is_person = model::is_person_source(wanted.name);
  const std::string key = model::fold_name(wanted.name);
  const Principal* bound = tx.catalog().principals().find(key);
  if (bound != nullptr && bound->issuer == wanted.issuer && bound->subject == wanted.subject)
    return Applied{true, key};
  if (bound == nullptr && is_person) bound = person_with_subject(tx.catalog(), wanted);
  if (bound != nullptr) return bound_otherwise(*bound);
  MESH_TRY_STATUS(store_principal(
      tx, {.name = is_person ? key : wanted.name, .issuer = wanted.issuer, .subject = wanted.subject}));
  return Applied{true, key};
}

Result<Applied> apply(Transaction& tx, const model::PrincipalDeleteCommand& body) {
  const std::string key = model::fold_name(body.name);
  if (tx.catalog().principals().find(key) == nullptr)
    return error(Code::NotFound, "the mesh does not know {}", body.name);
  if (principals_in_rules(tx).contains(key))
    return error(Code::Conflict, "intentions or grants still name {}; delete them first", body.name);
  tx.erase(model::kTablePrincipals, key);
  return Applied{true, key};
}

Result<Applied> apply(Transaction& tx, const model::ForwarderPutCommand& body) {
  MESH_TRY(member, current_member(tx.state(), body.node));
  const std::string& id = member.node_id.text();
  if (body.enabled == (tx.catalog().forwarders().find(id) != nullptr)) return Applied{true, id};
  if (!body.enabled)
    tx.erase(model::kTableForwarders, id);
  else if (agent_level(tx.state(), member) >= model::kPeopleLevel)
    tx.insert(model::kTableForwarders, id, model::Forwarder{.node_id = member.node_id});
  else
    return error(Code::Unsupported, "{} runs an older release, which cannot forward; upgrade it first",
                 member.name);
  return Applied{true, id};
}

}  // namespace mesh::server
