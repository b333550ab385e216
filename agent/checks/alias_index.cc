#include "agent/checks/alias_index.h"

namespace mesh::agent {
namespace {

const AliasIndex::CheckIds& ids_at(const AliasIndex::ByService& lists, const std::string& service_id) {
  static const AliasIndex::CheckIds kNone;
  const auto found = lists.find(service_id);
  return found == lists.end() ? kNone : found->second;
}

}  // namespace

AliasIndex AliasIndex::of(const LocalState::Checks& checks) {
  AliasIndex index;
  for (const auto& [id, check] : checks) {
    if (check.row.type != "alias") continue;
    index.all.push_back(id);
    index.by_target[check.definition.alias_service].push_back(id);
    if (!check.definition.alias_node.empty()) index.with_node.push_back(id);
  }
  if (index.all.empty()) return index;
  for (const auto& [id, check] : checks)
    if (check.row.type != "alias") index.followed[check.row.service_id].push_back(id);
  return index;
}

const AliasIndex::CheckIds& AliasIndex::affected_by(const model::Check& check) const {
  return check.service_id.empty() ? all : ids_at(by_target, check.service_id);
}

const AliasIndex::CheckIds& AliasIndex::checks_of(const std::string& service_id) const {
  return ids_at(followed, service_id);
}

}  // namespace mesh::agent
