// Plans one step of `meshctl protect` for a service, and derives each service's state. Pure; any thread.
// The catalog must be complete.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "model/acl/rights.h"
#include "model/catalog/catalog.h"
#include "model/protect/plan.h"
#include "model/telemetry/flow.h"

namespace mesh::agent {

enum class ProtectStep : std::uint8_t { Next, Observe, Enforce, Undo };

struct ProtectRequest {
  std::string service{};
  ProtectStep step = ProtectStep::Next;
  std::optional<bool> is_public{};  // absent: as stored, like `except`
  std::optional<std::vector<std::string>> except{};
  Duration since{};  // callers that were not seen for this long block nothing; 0: all recorded ones can
  bool force = false;
};

// `record` is the leader's response for this service.
// Errors: NotFound, there is nothing to protect; Denied, the reader may not see all of the callers and hosts.
[[nodiscard]] Result<model::ServicePlan> plan_protection(const ProtectRequest& request,
                                                         const model::Catalog& catalog,
                                                         const model::FlowsResponse& record,
                                                         const model::Rights& reader, WallTime now);

// For the services that the reader may see. `ports` has at least the rows of closed and local ports.
[[nodiscard]] model::ProtectionList list_protection(const model::Catalog& catalog,
                                                    const std::vector<model::HostPorts>& ports,
                                                    const model::Rights& reader);

}  // namespace mesh::agent
