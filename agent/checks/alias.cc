#include "agent/checks/alias.h"

namespace mesh::agent {

bool is_alias_loaded(const model::CheckDefinition& alias, const model::Catalog& catalog) {
  return alias.alias_node.empty() || catalog.node_presence(alias.alias_node) != model::Presence::NotLoaded;
}

CheckResult alias_result(const model::CheckDefinition& alias, const LocalState& local, const model::Catalog& catalog) {
  const std::string& id = alias.alias_service;
  const bool here = alias.alias_node.empty() || model::same_name(alias.alias_node, local.node().name);
  const model::Node* node = here ? &local.node() : catalog.find_node(alias.alias_node);
  if (node == nullptr) return {model::CheckStatus::Critical, fmt::format("node {} not found", alias.alias_node)};
  if (!id.empty() && !(here ? local.find_instance(id) != nullptr : catalog.instance(node->id, id) != nullptr))
    return {model::CheckStatus::Critical, fmt::format("node {} has no instance with the ID {}", node->name, id)};
  std::vector<const model::Check*> checks = here ? std::vector<const model::Check*>() : catalog.checks_on(node->id);
  if (here)
    for (const auto& [check_id, check] : local.checks()) checks.push_back(&check.row);
  CheckResult worst{model::CheckStatus::Passing, "all checks pass"};
  for (const model::Check* check : checks)
    if (check->type != "alias" && (check->service_id.empty() || model::same_name(check->service_id, id)) && check->status < worst.status)
      worst = {check->status, fmt::format("check {} is {}", check->check_id, enum_text(check->status))};
  return worst;
}

}  // namespace mesh::agent
