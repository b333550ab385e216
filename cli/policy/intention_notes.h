// Explains what a set of intentions leaves open. Pure; any thread.
#pragma once

#include <string>
#include <vector>

#include "model/policy/grant.h"
#include "model/policy/intention.h"

namespace mesh::cli {

// Lists the callers that can still reach `destination` (a service or "*") once * is denied there.
// `intentions` includes that rule, and `grants` holds only those in effect.
[[nodiscard]] std::string remaining_access(const std::string& destination,
                                           const std::vector<model::Intention>& intentions,
                                           const std::vector<model::Grant>& grants,
                                           model::IntentionAction default_action);

// One line for each rule that is stored but inactive.
[[nodiscard]] std::string inactive_rule_notes(const std::vector<model::Intention>& intentions);

}  // namespace mesh::cli
