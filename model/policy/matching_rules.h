// Lists the intentions that apply to a caller, for the API and for previews. IntentionRules makes the actual
// decisions, in the same order. Pure; any thread.
#pragma once

#include <string_view>
#include <vector>

#include "model/policy/intention.h"

namespace mesh::model {

class Catalog;

// Whether `a` decides before `b` when both match a caller of one site. At equal precedence, a rule that names
// the site overrides those of sameness groups, and among groups the strictest rule wins.
[[nodiscard]] bool decides_before(const Intention* a, const Intention* b);

// In the order in which they decide. `sites` supplies the peerings and sameness groups.
[[nodiscard]] std::vector<const Intention*> rules_matching_source(const std::vector<const Intention*>& rules,
                                                                  std::string_view source,
                                                                  const Catalog& sites);

// Null if no rule matches. Exports are not considered.
[[nodiscard]] const Intention* deciding_rule(const std::vector<Intention>& rules, std::string_view source,
                                             std::string_view destination, const Catalog& sites);

}  // namespace mesh::model
