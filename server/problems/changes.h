// Relates the recent changes and restarts to the start of a problem. Pure; any thread.
#pragma once

#include <algorithm>

#include "model/problems/problem_names.h"
#include "model/telemetry/traffic_history.h"

namespace mesh::server {

[[nodiscard]] inline bool lists(const model::ProblemEvent& event, std::string_view service) {
  return std::ranges::count(event.services, service) > 0;
}

[[nodiscard]] inline bool is_instance_restart(const model::ProblemEvent& event) {
  return event.kind == "restart" && event.name != event.node;
}

// Whether the event may precede what began in the step that starts at `since`.
[[nodiscard]] inline bool is_before_step(const model::ProblemEvent& event, WallTime since) {
  const Duration noticed = is_instance_restart(event) ? seconds(15) : model::kTrafficReportWindow;
  return event.time <= since + model::kTrafficStep + noticed;
}

// The latest deployment or configuration change of the service just before that step, or null.
[[nodiscard]] inline const model::ProblemEvent* change_at_onset(std::span<const model::ProblemEvent> events,
                                                                std::string_view service, WallTime since) {
  for (auto event = events.rbegin(); event != events.rend() && event->time >= since - seconds(30); ++event) {
    const bool own = is_instance_restart(*event) || event->kind->routing ||
                     event->kind.in({"service", "service-defaults"});
    if (own && lists(*event, service) && is_before_step(*event, since)) return &*event;
  }
  return nullptr;
}

}  // namespace mesh::server
