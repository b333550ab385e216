#include "model/routing/canary_control.h"

#include <fmt/format.h>

#include <algorithm>

#include "model/routing/config_entry.h"

namespace mesh::model {

MESH_ENUM_TABLE(CanaryAction, MESH_CANARY_ACTION_VALUES)
MESH_MESSAGE_TABLE(CanaryRequest, MESH_CANARY_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(CanaryFigures, MESH_CANARY_FIGURES_FIELDS)
MESH_MESSAGE_TABLE(CanaryProgress, MESH_CANARY_PROGRESS_FIELDS)

namespace {

const std::string& canary_target(const ConfigEntry& splitter) {
  if (!splitter.canary->service_subset.empty()) return splitter.canary->service_subset;
  return splitter.canary->service.empty() ? splitter.name : splitter.canary->service;
}

std::string canary_step_phrase(const std::optional<CanaryStatus>& before, const CanaryStatus& after) {
  const std::string& reason = after.history.back().reason;
  const double previous = before ? before->weight : 0;
  if (reason == kCanaryAborted) return fmt::format("was aborted at {:.4g}%", previous);
  if (reason == kCanaryPaused) return fmt::format("was paused at {:.4g}%", after.weight);
  if (reason == kCanaryResumed) return fmt::format("was resumed at {:.4g}%", after.weight);
  if (after.state == CanaryState::RolledBack)
    return fmt::format("was rolled back at {:.4g}%: {}", previous, reason);
  if (!before) return fmt::format("started at {:.4g}%", after.weight);
  const bool done = after.state == CanaryState::Done;
  if (reason == kCanaryPromoted)
    return fmt::format("was promoted to {:.4g}%{}", after.weight, done ? " and finished" : "");
  return fmt::format("{} {:.4g}%: {}", done ? "finished at" : "advanced to", after.weight, reason);
}

}  // namespace

bool is_paused(const CanaryStatus& status) {
  return status.state == CanaryState::Running && !status.history.empty() &&
         status.history.back().reason == kCanaryPaused;
}

bool differs_only_in_canary_status(ConfigEntry before, const ConfigEntry& after) {
  if (before.canary_status == after.canary_status) return false;
  before.canary_status = after.canary_status;
  before.modify_index = after.modify_index;
  return before == after;
}

CanaryProgress stored_progress(const ConfigEntry& splitter) {
  CanaryProgress progress;
  progress.service = splitter.name;
  progress.target = canary_target(splitter);
  progress.state = "starting";
  progress.steps = with_defaults(*splitter.canary).steps;
  progress.modify_index = splitter.modify_index;
  if (!splitter.canary_status) return progress;
  const CanaryStatus& status = *splitter.canary_status;
  progress.state = is_paused(status) ? "paused" : enum_text(status.state);
  progress.weight = status.weight;
  const auto next = std::upper_bound(progress.steps.begin(), progress.steps.end(), status.weight);
  progress.step = static_cast<std::uint32_t>(next - progress.steps.begin());
  progress.history = status.history;
  return progress;
}

std::optional<CanaryStatus> restored_canary_status(const ConfigEntry* existing, const ConfigEntry& splitter,
                                                   WallTime now) {
  if (!splitter.canary || !splitter.canary_status) return std::nullopt;
  if (existing != nullptr && is_same_rollout(*existing, splitter)) return std::nullopt;
  // The status comes from a client, so accept only what a manual action could also produce.
  const CanaryStatus& sent = *splitter.canary_status;
  const bool paused = is_paused(sent);
  const auto steps = with_defaults(*splitter.canary).steps;
  CanaryStatus status;
  status.state = sent.state;
  if (sent.state == CanaryState::Done) {
    status.weight = steps.back();
  } else if (paused && std::find(steps.begin(), steps.end(), sent.weight) != steps.end()) {
    status.weight = sent.weight;
  } else if (sent.state != CanaryState::RolledBack) {
    return std::nullopt;
  }
  CanaryChange& change = status.history.emplace_back();
  change.at = now;
  change.weight = status.weight;
  change.reason = paused ? kCanaryPaused : kCanaryRestored;
  return status;
}

std::string describe_canary_step(const ConfigEntry& before, const ConfigEntry& after) {
  if (!after.canary || !after.canary_status || after.canary_status->history.empty()) return {};
  if (!differs_only_in_canary_status(before, after)) return {};
  return fmt::format("canary {} {}", canary_target(after),
                     canary_step_phrase(before.canary_status, *after.canary_status));
}

}  // namespace mesh::model
