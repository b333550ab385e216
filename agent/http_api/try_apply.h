// For a handler that can recover from the servers' rejection of its command. API loop.
#pragma once

#include <memory>

#include "agent/http_api/call.h"

namespace mesh::agent {

using OnApplied = UniqueFunction<void(std::unique_ptr<Call>, const Result<model::CommandResult>&)>;

// Like apply_then(), but also passes on an error from the servers. This agent's own checks still end the
// call.
void try_apply(std::unique_ptr<Call> call, model::Command command, OnApplied then);

}  // namespace mesh::agent
