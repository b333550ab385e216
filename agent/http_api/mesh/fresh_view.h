// An agent's catalog lags behind the servers, even behind the agent's own last write. A handler that builds a
// write from stored rows must therefore run on a view that has every acknowledged write. API loop.
#pragma once

#include <memory>

#include "agent/http_api/call.h"
#include "agent/http_api/routes.h"

namespace mesh::agent {

// Continues with such a view, or fails the call after `timeout`. A call for a sibling continues immediately,
// because its view is not a copy.
void with_fresh_view(std::unique_ptr<Call> call, Duration timeout,
                     UniqueFunction<void(std::unique_ptr<Call>)> then);

// The same before a write, with these topics loaded.
void with_fresh_topics(std::unique_ptr<Call> call, model::TopicSet topics,
                       UniqueFunction<void(std::unique_ptr<Call>)> then);

// Runs the handler, on a fresh view if it always builds its write from stored rows.
void run_act_handler(ActHandler handler, std::unique_ptr<Call> call);

}  // namespace mesh::agent
