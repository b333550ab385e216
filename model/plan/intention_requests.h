// Turns planned changes of intentions into requests for PUT /v1/mesh/intentions, each of which the servers
// apply atomically. Pure; any thread.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "model/rpc/command.h"

namespace mesh::model {

// What the API reads of a request body.
inline constexpr std::size_t kPlannedBodyBytesMax = std::size_t{1} << 20;
inline constexpr std::size_t kPlannedBodyValuesMax = 16'384;

// The response's body is `false` if the object has changed since the plan.
#define MESH_PLANNED_REQUEST_FIELDS(F)    \
  F(1, std::string, method, "Method", "") \
  F(2, std::string, path, "Path", "")     \
  F(3, std::string, body, "Body", "")
struct PlannedRequest {
  MESH_MESSAGE(PlannedRequest, MESH_PLANNED_REQUEST_FIELDS)
};

// One batch for each destination, in write order. An exception must be stored for as long as the rule that it
// overrides. So if the destination * changes too, the others' writes precede its batch and their deletions
// follow it.
[[nodiscard]] std::vector<IntentionBatchCommand> batch_by_destination(
    const std::vector<IntentionUpsertCommand>& writes, const std::vector<IntentionDeleteCommand>& deletions);

// `escaped_destination` is the batch's destination as a query value. Errors: Unsupported with the cause
// NoAtomicWrite, if the API would not accept so large a body.
[[nodiscard]] Result<PlannedRequest> request_for(const IntentionBatchCommand& batch,
                                                 std::string_view escaped_destination);

}  // namespace mesh::model
