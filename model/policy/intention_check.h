// What an intention may say, for the servers and for those who write files of them. Pure; any thread.
#pragma once

#include "base/result.h"
#include "model/policy/intention.h"

namespace mesh::model {

// Its actions, permissions and tokens. Error Invalid: why.
[[nodiscard]] Status check_rule(const Intention& intention);

// Invalid if no traffic could ever match this source and destination.
[[nodiscard]] Status check_can_match(std::string_view source, std::string_view destination);

// Checks a rule that is about to replace `stored` (null: the pair has none) and settles its `all_nodes`.
// A rule that is rewritten unchanged is always accepted and stays as active or inactive as it was. In the
// request, `all_nodes` true activates an inactive rule and false restores one. Errors: Invalid (the rule
// can match nothing), Conflict (an inactive rule is edited without being activated).
[[nodiscard]] Status prepare_write(Intention& rule, const Intention* stored);

// Tells the user why the rule is inactive and what to do about it.
[[nodiscard]] std::string inactive_rule_text(const Intention& rule);

[[nodiscard]] Status check_protection_exceptions(const std::vector<std::string>& networks);
[[nodiscard]] EarlierAction earlier_action_of(const Intention& rule);
// For the state machine. Consul's clients know no protection, so a write without one retains the stored one. If it
// changes the rule's effect, an undo then leaves that change in place. `stored` may be null.
void settle_protection(Intention& rule, const Intention* stored, WallTime now);

}  // namespace mesh::model
