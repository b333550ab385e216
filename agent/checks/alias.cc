#include "agent/checks/alias.h"

#include <algorithm>

namespace mesh::agent {
namespace {

// With those of the node, in order of ID.
std::vector<const model::Check*> local_checks_of(const std::string& service_id, const LocalState& local, const AliasIndex& index) {
  std::vector<const model::Check*> rows;
  for (const AliasIndex::CheckIds* ids : {&index.checks_of({}), &index.checks_of(service_id)})
    for (const std::string& id : *ids)
      if (const LocalCheck* check = local.checks().find(id)) rows.push_back(&check->row);
  std::ranges::sort(rows, model::NameLess(), &model::Check::check_id);
  return rows;
}

}  // namespace

bool is_alias_loaded(const model::CheckDefinition& alias, const model::Catalog& catalog) {
  return alias.alias_node.empty() || catalog.node_presence(alias.alias_node) != model::Presence::NotLoaded;
}

CheckResult alias_result(const model::CheckDefinition& alias, const LocalState& local, const AliasIndex& index, const model::Catalog& catalog) {
  const std::string& id = alias.alias_service;
  const bool here = alias.alias_node.empty() || model::same_name(alias.alias_node, local.node().name);
  const model::Node* node = here ? &local.node() : catalog.find_node(alias.alias_node);
  if (node == nullptr) return {model::CheckStatus::Critical, fmt::format("node {} not found", alias.alias_node)};
  if (!id.empty() && !(here ? local.find_instance(id) != nullptr : catalog.instance(node->id, id) != nullptr))
    return {model::CheckStatus::Critical, fmt::format("node {} has no instance with the ID {}", node->name, id)};
  const std::vector<const model::Check*> checks = here ? local_checks_of(id, local, index) : catalog.checks_on(node->id);
  CheckResult worst{model::CheckStatus::Passing, "all checks pass"};
  for (const model::Check* check : checks)
    if (check->type != "alias" && (check->service_id.empty() || model::same_name(check->service_id, id)) && check->status < worst.status)
      worst = {check->status, fmt::format("check {} is {}", check->check_id, enum_text(check->status))};
  return worst;
}

}  // namespace mesh::agent
