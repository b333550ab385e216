// Manual control of a canary, its progress report, and the description of its steps. Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "model/routing/canary.h"

namespace mesh::model {

struct ConfigEntry;

// CanaryRequest -> CanaryProgress
inline constexpr std::string_view kCanaryControlPath = "/mesh.Server/CanaryControl";

// Reasons in CanaryStatus::history. Released agents cannot decode a new state, so a pause is stored as a
// running canary whose last reason is kCanaryPaused. That text is therefore part of the stored format.
inline constexpr std::string_view kCanaryStarted = "started";
inline constexpr std::string_view kCanaryPaused = "paused manually";
inline constexpr std::string_view kCanaryResumed = "resumed manually";
inline constexpr std::string_view kCanaryPromoted = "promoted manually";
inline constexpr std::string_view kCanaryAborted = "aborted manually";
inline constexpr std::string_view kCanaryRestored = "restored from the history";

inline constexpr std::size_t kCanaryHistoryMax = 64;

#define MESH_CANARY_ACTION_VALUES(E) \
  E(0, None, "") E(1, Promote, "promote") E(2, Pause, "pause") E(3, Resume, "resume") E(4, Abort, "abort")
MESH_ENUM(CanaryAction, std::uint8_t, MESH_CANARY_ACTION_VALUES)

#define MESH_CANARY_REQUEST_FIELDS(F)                                                   \
  F(1, std::string, service, "Service", "")                                             \
  F(2, CanaryAction, action, "Action", "None only reads")                               \
  F(3, bool, full, "Full", "Promote skips all remaining steps")                         \
  F(4, std::optional<std::uint64_t>, cas, "CAS", "the splitter's expected ModifyIndex") \
  F(5, std::string, by, "By", "the user, as the agent identified it")                   \
  F(6, std::string, token, "Token", "", kHidden)
struct CanaryRequest {
  MESH_MESSAGE(CanaryRequest, MESH_CANARY_REQUEST_FIELDS)
};

// The latencies are upper bounds of at least kLatencyFloor, or 0 if no call succeeded.
#define MESH_CANARY_FIGURES_FIELDS(F)       \
  F(1, std::uint64_t, calls, "Calls", "")   \
  F(2, std::uint64_t, failed, "Failed", "") \
  F(3, double, median_ms, "MedianMs", "")   \
  F(4, double, p95_ms, "P95Ms", "")
struct CanaryFigures {
  MESH_MESSAGE(CanaryFigures, MESH_CANARY_FIGURES_FIELDS)
};

#define MESH_CANARY_PROGRESS_FIELDS(F)                                                 \
  F(1, std::string, service, "Service", "")                                            \
  F(2, std::string, target, "Target", "the canary's subset or service")                \
  F(3, std::string, state, "State", "starting, running, paused, done or rolled-back")  \
  F(4, double, weight, "Weight", "percent")                                            \
  F(5, std::uint32_t, step, "Step", "position in Steps, from 1; 0 without traffic")    \
  F(6, ListOf<double>, steps, "Steps", "")                                             \
  F(7, std::string, waiting_for, "WaitingFor", "", kOmitEmpty)                         \
  F(8, std::optional<CanaryFigures>, canary, "Canary", "in this step", kOmitEmpty)     \
  F(9, std::optional<CanaryFigures>, baseline, "Baseline", "in this step", kOmitEmpty) \
  F(10, ListOf<CanaryChange>, history, "History", "")                                  \
  F(11, std::uint64_t, modify_index, "ModifyIndex", "of the splitter")
struct CanaryProgress {
  MESH_MESSAGE(CanaryProgress, MESH_CANARY_PROGRESS_FIELDS)
};

[[nodiscard]] bool is_paused(const CanaryStatus& status);
[[nodiscard]] bool differs_only_in_canary_status(ConfigEntry before, const ConfigEntry& after);

// The part of the progress that is stored: no figures and no `waiting_for`. REQUIRES a splitter with a
// canary.
[[nodiscard]] CanaryProgress stored_progress(const ConfigEntry& splitter);

// The status to store with `splitter`, which only an undo or a rollback sends with one. A canary that was
// rolled back, finished or paused returns in that state. Empty if it was running, or if `existing` (may be
// null) is the same rollout, whose status is more recent.
[[nodiscard]] std::optional<CanaryStatus> restored_canary_status(const ConfigEntry* existing,
                                                                 const ConfigEntry& splitter, WallTime now);

// One sentence if the two versions of an entry differ only in the canary's status; otherwise empty.
[[nodiscard]] std::string describe_canary_step(const ConfigEntry& before, const ConfigEntry& after);

}  // namespace mesh::model
