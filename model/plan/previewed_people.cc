#include "model/plan/previewed_people.h"

#include <algorithm>
#include <optional>

#include "model/names.h"

namespace mesh::model {

Status add_principal(Catalog& catalog, const Principal& principal) {
  return catalog.change({kTablePrincipals, fold_name(principal.name), encode(principal)},
                        std::max<std::uint64_t>(catalog.index(), 1));
}

Status add_people_of(Catalog& catalog, const std::vector<Flow>& flows) {
  for (const Flow& flow : flows) {
    if (flow.groups.empty() || catalog.principals().find(flow.source) != nullptr) continue;
    Principal person{.name = flow.source, .groups = flow.groups};
    std::ranges::sort(person.groups);
    MESH_TRY_STATUS(add_principal(catalog, person));
    for (const std::string& group : flow.groups)
      MESH_TRY_STATUS(add_principal(catalog, {.name = group, .subject = group}));
  }
  return {};
}

Status add_new_groups(Catalog& catalog, const std::vector<Intention>& rules) {
  for (const Intention& rule : rules) {
    if (!is_group_source(rule.source) || catalog.principals().find(fold_name(rule.source)) != nullptr)
      continue;
    const std::string subject = rule.source.substr(kGroupPrefix.size());
    std::optional<std::string> issuer;
    catalog.principals().each(kPersonPrefix, [&](const Bytes&, const Principal& person) {
      if (std::ranges::binary_search(person.groups, subject)) issuer = person.issuer;
    });
    if (issuer)
      MESH_TRY_STATUS(add_principal(catalog, {.name = rule.source, .issuer = *issuer, .subject = subject}));
  }
  return {};
}

}  // namespace mesh::model
