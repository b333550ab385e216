// The problems that exist without failed or slow calls, and may also explain them. Pure; any thread.
#pragma once

#include "server/problems/problem_finder.h"

namespace mesh::server {

[[nodiscard]] model::Problem finding_problem(const HostFinding& found);
// `source` sends data on open TCP connections, and `destination` has stopped responding.
[[nodiscard]] model::Problem unresponsive_problem(const std::string& source, const std::string& destination,
                                                  WallTime since);

}  // namespace mesh::server
