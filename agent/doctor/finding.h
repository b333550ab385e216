// Helpers that all checks use to build findings. Any thread.
// A command in a fix goes between single quotes and must work as printed.
#pragma once

#include <fmt/core.h>
#include <fmt/ranges.h>

#include <iterator>
#include <string>
#include <string_view>
#include <vector>

#include "base/os/resources.h"
#include "base/text/shell.h"
#include "base/time.h"
#include "model/telemetry/checks.h"

namespace mesh::agent::doctor {

using Findings = std::vector<model::Finding>;

struct Place {
  model::CheckName check;
  std::string where;
  model::FindingSubject subject{};
};

[[nodiscard]] model::Finding ok(Place place, std::string what);
[[nodiscard]] model::Finding warning(Place place, std::string what, std::string fix);
[[nodiscard]] model::Finding fault(Place place, std::string what, std::string fix);

void append(Findings& to, Findings more);
// Null if there is no error.
[[nodiscard]] const model::Finding* first_error(const Findings& findings);

// Adds the finding about this process's descriptor limit, if it is near, and removes the fix from each
// finding that a resource shortage caused. `before` is the usage when the checks started.
void account_for_shortage(Findings& findings, const DescriptorUsage& before, bool server);

// Reports that this process is at or near its task limit. Starts a few threads to find out.
[[nodiscard]] Findings task_limit_findings(bool server);

// In whole seconds.
[[nodiscard]] std::string rounded(Duration duration);
// The fix for a path that drops large packets. `interface` is empty if it is unknown.
[[nodiscard]] std::string mtu_fix(std::string_view interface);

inline constexpr std::size_t kFindingNamesMax = 8;

// A list of names that is short enough for a finding.
template <class Names>
[[nodiscard]] std::string abbreviated_names(const Names& names) {
  const auto end = std::ranges::next(names.begin(), kFindingNamesMax, names.end());
  return fmt::format("{}{}", fmt::join(names.begin(), end, ", "),
                     end == names.end() ? "" : fmt::format(" and {} more", names.size() - kFindingNamesMax));
}

}  // namespace mesh::agent::doctor
