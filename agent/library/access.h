// Decides which service a caller of the gRPC server is, and reports why a service cannot use library mode.
// Pure; any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "agent/proxy/snapshot/process_rules.h"
#include "agent/state/local_state.h"
#include "model/telemetry/finding.h"

namespace mesh::agent {

struct LibraryCaller {
  proxy::CallerFacts facts{};
  // Possibly in another PID or network namespace. A container chooses its users, so only a cgroup counts.
  bool isolated = false;
};

// Fails with Denied unless the service is local and all its instances set library_mode.
[[nodiscard]] Status check_library_mode(const LocalState& local, std::string_view service);

// False if callers can be identified without their cgroup.
[[nodiscard]] bool needs_cgroup(const proxy::ProcessRules& rules);

// The caller's service, folded. Errors: Denied, with the reason.
[[nodiscard]] Result<std::string> library_service_of(const LibraryCaller& caller,
                                                     const proxy::ProcessRules& rules,
                                                     const proxy::CgroupNow& cgroups,
                                                     const LocalState& local);

// One finding for each service that asks for library mode. `enabled` is the host's setting.
[[nodiscard]] std::vector<model::Finding> library_mode_findings(const LocalState& local, bool enabled);

}  // namespace mesh::agent
