#include "cli/people/rule_notes.h"

#include <algorithm>
#include <set>

#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/people/localhost_warnings.h"
#include "cli/people/people_client.h"
#include "model/names.h"
#include "model/policy/principal.h"

namespace mesh::cli {
namespace {

using PrincipalNames = std::set<std::string, model::NameLess>;

PrincipalNames principals_named_by(std::span<const model::Intention> rules) {
  PrincipalNames names;
  for (const model::Intention& rule : rules)
    if (model::is_principal_source(rule.source)) names.insert(rule.source);
  return names;
}

Result<model::PeopleList> read_named_people(Client& client, const PrincipalNames& names) {
  return read_people(client, names.size() == 1 ? *names.begin() : "");
}

void warn_of_empty_groups(Client& client, const PrincipalNames& names) {
  if (std::ranges::none_of(names, model::is_group_source)) return;
  const auto all = read_people(client);
  if (!all.ok()) return;
  for (const model::ListedPrincipal& group : all->principals) {
    if (!model::is_group_source(group.name) || !names.contains(group.name)) continue;
    const auto is_member = [&group](const model::ListedPrincipal& person) {
      return person.issuer == group.issuer && std::ranges::count(person.groups, group.subject) != 0;
    };
    if (std::ranges::none_of(all->principals, is_member))
      print_warnings({fmt::format(
          "no known person was in {} at their latest login; check the name if a member has signed in",
          group.name)});
  }
}

}  // namespace

Status check_people_known(Client& client, std::span<const model::Intention> rules) {
  PrincipalNames names = principals_named_by(rules);
  if (names.empty() || !client.datacenter().empty()) return {};  // siblings do not list their people
  const auto known = read_named_people(client, names);
  if (!known.ok()) return known.error().code == Code::Denied ? Status() : known.error();
  for (const model::ListedPrincipal& principal : known->principals) names.erase(principal.name);
  for (const std::string& name : names)
    if (model::is_person_source(name) && name != model::kAnyPerson)
      return error(Code::Invalid,
                   "the mesh does not know {}; have them sign in once, or use 'meshctl people add'", name);
  return {};
}

void show_people_in_rules(Invocation& run, std::span<const model::Intention> rules) {
  const PrincipalNames names = principals_named_by(rules);
  const auto client = run.client();
  if (client.ok()) warn_of_local_people(**client, rules);
  if (names.empty() || !client.ok() || !(*client)->datacenter().empty()) return;
  const auto known = read_named_people(**client, names);
  if (!known.ok()) return print_warnings({"cannot show whom the rule names: " + known.error().message});
  for (const model::ListedPrincipal& principal : known->principals)
    if (names.contains(principal.name) && !run.json()) run.print(binding_text(principal) + "\n");
  warn_of_empty_groups(**client, names);
  const auto admits_people = [](const model::Intention& rule) {
    return model::is_principal_source(rule.source) && !denies_everything(rule);
  };
  if (known->hosts.empty() && std::ranges::any_of(rules, admits_people))
    print_warnings({"no host forwards people's connections yet; run 'meshctl people enable HOST'"});
}

}  // namespace mesh::cli
