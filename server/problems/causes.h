// The rules that name the cause of a symptom at the place to which the walk has led. Pure; any thread.
#pragma once

#include "server/problems/check_watch.h"
#include "server/problems/host_links.h"
#include "server/problems/walk.h"

namespace mesh::server {

struct CauseContext {
  const ProblemInput& input;
  const CheckWatch& checks;
  const HostLinks& links;
  const CallGraph& graph;
  WallTime first_step;  // the pairs that it contains are not new
  std::vector<model::Problem> packet_loss = links.packet_loss();
};

// The calls to one place that go wrong in the same way.
struct LocatedSymptom {
  Symptom symptom;
  std::vector<std::string> sources;
  Trace trace;                                // the longest that ends here
  WallTime start;                             // of the problem, which may have begun with another symptom
  std::optional<model::ProblemEvent> change;  // that has been named as its cause

  [[nodiscard]] const Hop& hop() const { return trace.back(); }
  [[nodiscard]] StepRange range() const { return {start, symptom.latest}; }
};

// The result's ID is the key under which problems with the same cause merge. It has no callers yet.
// Updates `located.change`.
[[nodiscard]] model::Problem diagnose_symptom(LocatedSymptom& located, const CauseContext& context);

[[nodiscard]] model::Problem finding_problem(const HostFinding& found);

}  // namespace mesh::server
