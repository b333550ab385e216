// Finds the alias checks that a result affects, and the checks that an alias follows, without visiting all
// checks of the host. A value; it is valid until a check is added, redefined or removed.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "agent/state/local_state.h"
#include "model/names.h"

namespace mesh::agent {

struct AliasIndex {
  using CheckIds = std::vector<std::string>;
  using ByService = std::map<std::string, CheckIds, model::NameLess>;  // the empty ID is the node

  CheckIds all{};
  CheckIds with_node{};   // they name a node, so they also depend on the catalog
  ByService by_target{};  // by the instance that they follow
  ByService followed{};   // the other checks, by their instance; empty if there are no aliases

  [[nodiscard]] static AliasIndex of(const LocalState::Checks& checks);
  // The aliases whose result can depend on the status of this check.
  [[nodiscard]] const CheckIds& affected_by(const model::Check& check) const;
  [[nodiscard]] const CheckIds& checks_of(const std::string& service_id) const;
};

}  // namespace mesh::agent
