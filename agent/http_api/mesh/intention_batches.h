// Writes of several intentions of one destination in one command. API loop.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <vector>

#include "agent/http_api/call.h"
#include "model/plan/intention_requests.h"

namespace mesh::agent {

// Reads the body of PUT /v1/mesh/intentions. Errors: Invalid.
[[nodiscard]] Result<model::IntentionBatchCommand> intention_batch_from(const JsonValue& body,
                                                                        const std::string& destination);

// model::check_atomic() for every cluster that the call's command passes.
[[nodiscard]] Status check_atomic(const Call& call, const model::IntentionBatchCommand& batch);

// The request that writes the batch. Errors: those of model::check_atomic() and model::request_for().
[[nodiscard]] Result<model::PlannedRequest> planned_request(const model::Catalog& catalog,
                                                            const model::IntentionBatchCommand& batch);

// Combines upserts and deletions of intentions. REQUIRES at least one, all for the same destination.
[[nodiscard]] model::IntentionBatchCommand batch_of(std::span<const model::Command> commands);

// Groups such commands, in their order, into batches that this cluster can apply. Errors: those of
// check_atomic() for a single command.
[[nodiscard]] Result<std::vector<model::IntentionBatchCommand>> split_into_batches(
    const Call& call, std::span<const model::Command> commands);

// Applies the batches in order and then sends `response`. Each requires that nobody else has changed the
// entry since the call's view, so concurrent writers cannot both succeed with a mixed result. REQUIRES at
// least one batch, and a call that is not forwarded.
void write_in_steps(std::unique_ptr<Call> call, std::vector<model::IntentionBatchCommand> steps,
                    net::HttpResponse response);

}  // namespace mesh::agent
