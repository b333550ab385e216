// Applies a service's capture and egress policy before its first command runs.
//
// A service gets a new control group at each start, and the kernel's rules name groups by ID. The helper
// learns of a new group asynchronously, or not at all while it is down. So a systemd generator adds
// `ExecCondition=meshd-steer enforce` to each listed service. A template's drop-in applies to all of its
// instances. Blocks; main thread only.
#pragma once

#include <string>

#include "base/result.h"
#include "daemon/steer/capture.h"

namespace mesh::steer {

// With this status, ExecCondition= fails the unit instead of skipping it.
inline constexpr int kFailUnitStatus = 255;

// Writes the drop-ins to a generator's output folder; see systemd.generator(7).
[[nodiscard]] Status generate_unit_hooks(const Capture& capture, const std::string& folder);
// Reloads systemd if the generated drop-ins no longer match the list. Does nothing without systemd.
[[nodiscard]] Status refresh_unit_hooks(const Capture& capture);
// Applies the list. An error means that the unit must not start.
[[nodiscard]] Status enforce_for_unit(Capture& capture, const std::string& unit);
// The same for the cgroup of `meshctl run`, by its path below the root. Returns run_doubts().
[[nodiscard]] Result<std::vector<std::string>> enforce_for_run(Capture& capture, const std::string& path);

}  // namespace mesh::steer
