// What becomes of a canary (model/routing/canary.h), by what was counted in its present step. A core: pure functions; time and counts are arguments.
//
// The canary is compared with the other splits, in the same time, so that a fault that all of them share is not blamed on it. Figures
// are taken for what they may be by chance: a few requests prove nothing.
//
//   at any time       clearly more errors, or far more client errors (4xx), than the others: rolled back
//   after Interval    enough requests of both, as good as the others: the next step; likely worse: rolled back; else it waits for more
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/result.h"
#include "base/time.h"
#include "model/routing/canary_control.h"

namespace mesh::server {

enum class CanaryVerdict : std::uint8_t { Wait, Advance, RollBack };

struct CanaryDecision {
  CanaryVerdict verdict = CanaryVerdict::Wait;
  std::string reason;  // for people, with the figures of both sides; for Wait, it completes "waiting for"
};

// Clearly more errors than the others: no more requests are needed to see that. plan: with_defaults().
[[nodiscard]] CanaryDecision judge_errors(const model::Canary& plan, const model::CanaryCounts& counts);

// counts: of this step, since it began so long ago. With what judge_errors() says.
[[nodiscard]] CanaryDecision judge_canary(const model::Canary& plan, const model::CanaryCounts& counts, Duration since);

// The status after the decision. A canary begins by an Advance of an empty one. REQUIRES another verdict than Wait.
[[nodiscard]] model::CanaryStatus next_status(const model::Canary& plan, model::CanaryStatus status, const CanaryDecision& decision, WallTime now);

// Like judge_canary(), but a paused canary never advances and only clear errors roll it back.
[[nodiscard]] CanaryDecision judge_paused(const model::Canary& plan, const model::CanaryCounts& counts);

// The status after a manual action; unchanged if the action is already in effect. Errors: Conflict, if the
// canary's state does not allow the action.
[[nodiscard]] Result<model::CanaryStatus> controlled_status(const model::Canary& plan, const std::optional<model::CanaryStatus>& current,
                                                            const model::CanaryRequest& request, WallTime now);

[[nodiscard]] model::CanaryFigures figures_of(const model::CanarySide& side);

void add_counts(model::CanarySide& to, const model::CanarySide& from);

}  // namespace mesh::server
