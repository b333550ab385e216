// Services that a systemd timer starts. They have no processes between their runs. Main thread; blocks.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"

namespace mesh::cli {

struct TimerJob {
  std::string service;
  std::string timer;
  std::string cgroup;  // below the root; empty if it is the default one, where the agent expects the unit
};

// unit: a timer, or the service that it starts. Nothing: it is neither. Fails if `systemctl show` does.
[[nodiscard]] Result<std::optional<TimerJob>> find_timer_job(const std::string& unit);

// The control group of a unit in this slice; see systemd.slice(5). Pure.
[[nodiscard]] std::string cgroup_in_slice(std::string_view slice, std::string_view unit);

}  // namespace mesh::cli
