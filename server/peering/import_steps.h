// Divides a change to an import into steps. The state machine applies each step atomically on the Raft loop,
// so the cost of a step must not depend on how much the peer sends. No I/O.
#pragma once

#include "model/catalog/catalog.h"

namespace mesh::server {

// In units of one ordinary row. A single row that costs more is a step by itself.
inline constexpr std::size_t kImportStepCostMax = 2048;

// In both orders, an instance is added after its node and checks, and removed before them.
enum class ImportOrder : std::uint8_t {
  AdditionsFirst,  // a service whose instances are replaced is never empty
  RemovalsFirst,   // no step exceeds a limit that the result meets
};

[[nodiscard]] std::vector<std::vector<model::RowChange>> import_steps(const model::Catalog& imported,
                                                                      std::vector<model::RowChange> rows,
                                                                      ImportOrder order);

}  // namespace mesh::server
