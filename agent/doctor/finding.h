// Helpers that all checks use to build findings. Pure; any thread.
// A command in a fix goes between single quotes and must work as printed.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/text/shell.h"
#include "base/time.h"
#include "model/telemetry/finding.h"

namespace mesh::agent::doctor {

using Findings = std::vector<model::Finding>;

struct Place {
  std::string_view check;
  std::string where;
};

[[nodiscard]] model::Finding ok(Place place, std::string what);
[[nodiscard]] model::Finding warning(Place place, std::string what, std::string fix);
[[nodiscard]] model::Finding fault(Place place, std::string what, std::string fix);

void append(Findings& to, Findings more);
// Null if there is no error.
[[nodiscard]] const model::Finding* first_error(const Findings& findings);

// In whole seconds.
[[nodiscard]] std::string rounded(Duration duration);
// The fix for a path that drops large packets. `interface` is empty if it is unknown.
[[nodiscard]] std::string mtu_fix(std::string_view interface);

}  // namespace mesh::agent::doctor
