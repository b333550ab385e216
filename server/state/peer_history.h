// The history entries for what a command changed about peerings, links and imported instances. Deterministic.
#pragma once

#include <vector>

#include "model/catalog/history.h"

namespace mesh::server {

// One row from a peer can change the health of thousands of instances. Further ones are not recorded.
inline constexpr std::size_t kHistoryImportedInstancesMax = 256;

// `changes` lead from `before` to `after`. The entries have no index, time or author yet.
[[nodiscard]] std::vector<model::HistoryEntry> peer_history(const model::Catalog& before,
                                                            const model::Catalog& after,
                                                            const std::vector<model::RowChange>& changes);

}  // namespace mesh::server
