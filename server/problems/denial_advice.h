// The next steps for a caller that is denied. Pure; any thread.
#pragma once

#include <string_view>
#include <vector>

#include "model/problems/problem.h"
#include "server/problems/problem_finder.h"
#include "server/problems/symptom.h"

namespace mesh::server {

// Never empty. No step allows more than the symptom's source to call its destination.
[[nodiscard]] std::vector<model::ProblemAction> denial_actions(const ProblemInput& input,
                                                               const Symptom& symptom,
                                                               const FailureReason& reason);

// An intention that would allow these calls if one of its names were not mistyped, or null.
[[nodiscard]] const model::Intention* mistyped_intention(const ProblemInput& input, std::string_view source,
                                                         std::string_view destination);

// Whether the intention or grant that the event changed can decide these calls.
[[nodiscard]] bool rule_matches_pair(const model::ProblemEvent& event, std::string_view source,
                                     std::string_view destination);

// Whether undoing the change could admit others than the symptom's source, or admit it to other services.
[[nodiscard]] bool undo_exceeds_pair(const model::ProblemEvent& event, const Symptom& symptom);

}  // namespace mesh::server
