// Describes changes of intentions for the leader's log. Pure; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "model/policy/intention.h"
#include "server/state/history_table.h"

namespace mesh::server {

// Such as "allow", or "deny -> HTTP rules". `before` may be null.
[[nodiscard]] std::string rule_change_text(const model::Intention* before, const model::Intention& after);

struct RuleChange {
  std::string what;
  std::string source;
  std::string destination;
  std::string id;
};

// The rules that the command at `index` changed. Only the state machine knows which ones a batch deletes, so
// they are read from the history. `since` is a command time before that command.
[[nodiscard]] std::vector<RuleChange> rule_changes(const HistoryTable& history, WallTime since,
                                                   std::uint64_t index);

}  // namespace mesh::server
