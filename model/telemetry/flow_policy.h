// Intentions by what was seen (flow.h): those that allow it and nothing else, and what a set of them would make of it. Pure; any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "model/policy/authorize.h"
#include "model/telemetry/flow.h"
#include "model/policy/intention.h"

namespace mesh::model {

// The one that decides between these two; null: none.
[[nodiscard]] const Intention* rule_for(const std::vector<Intention>& intentions, std::string_view source, std::string_view destination);

struct Proposal {
  std::vector<Intention> intentions;  // by destination
  std::vector<std::string> notes;     // a line each: what is left to a person, or is wider than what was seen
};
// One for each caller and service of which anything got through, by audits, too. Requests: by method and path template; with opaque
// connections beside them: all. What was refused is not allowed by it, what only a grant let through neither. Pairs whose present
// intention asks for what is not on record, tokens and headers, keep it.
[[nodiscard]] Proposal propose(const std::vector<Flow>& flows, const std::vector<Intention>& present);

enum class FlowFate : std::uint8_t {
  Same,
  Denied,      // it got through, and would not
  PartDenied,  // the same, of some paths of its template
  Allowed,     // it was refused, and would get through
};

// What these rules would have made of it; grants stay as they are. An audit counts as the denial that it stands for. A permission that asks for headers is one
// for requests without any: they are not on record.
[[nodiscard]] FlowFate fate_of(const Flow& flow, const IntentionRules& rules);

}  // namespace mesh::model
