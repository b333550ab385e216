// Turns the replicated history into the events that may explain a problem. Pure; any thread.
#pragma once

#include "model/problems/problem.h"
#include "server/state/history_table.h"

namespace mesh::server {

inline constexpr Duration kProblemEventPeriod = minutes(15);
inline constexpr std::size_t kProblemEventsMax =
    256;  // each of policy changes, registrations, check changes, address changes and restarts

// The newest changes of intentions, configuration entries, instances, checks and node addresses since
// `since`, oldest first. Summaries contain no values from configuration entries, because those can be secret.
[[nodiscard]] std::vector<model::ProblemEvent> recent_changes(const model::Catalog& catalog,
                                                              const HistoryTable& history, WallTime since);

}  // namespace mesh::server
