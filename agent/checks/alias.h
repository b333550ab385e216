// An alias check is as healthy as another instance or node: the worst of its checks, aliases aside, so that none leads in a circle. Nothing
// runs for it. Pure; any thread.
#pragma once

#include "agent/checks/alias_index.h"
#include "agent/checks/run.h"
#include "agent/state/local_state.h"
#include "model/catalog/catalog.h"

namespace mesh::agent {

// False while a partial catalog lacks the target node. The check then keeps its status.
[[nodiscard]] bool is_alias_loaded(const model::CheckDefinition& alias, const model::Catalog& catalog);
// What is on this node is taken from `local`, anything else from the catalog.
[[nodiscard]] CheckResult alias_result(const model::CheckDefinition& alias, const LocalState& local, const AliasIndex& index,
                                       const model::Catalog& catalog);

}  // namespace mesh::agent
