// Ends the grace of a silent host (model/catalog/silence_grace.h) on this agent if the leader's write does
// not arrive in time, as when the servers fall silent too. It changes only the views that DNS and the API
// read, never the replica. Pure; one thread.
#pragma once

#include <map>
#include <utility>

#include "agent/view.h"
#include "base/time.h"
#include "model/catalog/silence_grace.h"

namespace mesh::agent {

// From when the agent first sees the mark. The margin lets the leader's write come first, which wakes
// blocking queries.
inline constexpr Duration kGraceLimit = model::kSilenceGrace + milliseconds(500);

class GraceLimit {
 public:
  // The cost follows the checks that differ from the previous view.
  void follow(AgentViewPtr view, MonoTime now);
  // The latest view, without its overdue marks. REQUIRES follow().
  [[nodiscard]] AgentViewPtr view_at(MonoTime now) const;
  // When the next mark becomes overdue, or kNever.
  [[nodiscard]] MonoTime next_deadline(MonoTime now) const;

 private:
  struct Mark {
    MonoTime ends;
    model::RowChange removal;
  };

  AgentViewPtr view_;
  std::map<std::pair<model::TableId, Bytes>, Mark> marks_;  // at most one for each node
};

}  // namespace mesh::agent
