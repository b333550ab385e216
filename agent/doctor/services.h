// Findings about this host's health checks and gateways. Pure; any thread.
#pragma once

#include "agent/doctor/finding.h"
#include "agent/proxy/snapshot/snapshot.h"
#include "agent/view.h"

namespace mesh::agent::doctor {

inline constexpr std::size_t kGatewayBackendsMax = 256;  // checked per listener

// Critical checks and maintenance mode. Check output is omitted, because reading it needs other permissions.
[[nodiscard]] Findings health_findings(const LocalState& local);

// Services whose API registration had unknown fields, such as a misnamed check.
[[nodiscard]] Findings registration_findings(const LocalState& local);
// Listeners, ports and process rules that several services claim.
[[nodiscard]] Findings claim_findings(const AgentView& view, const proxy::ProxySnapshot& snapshot);

// Whether each ingress listener has its certificates and may reach a healthy backend.
[[nodiscard]] Findings gateway_findings(const LocalState& local, const proxy::ProxySnapshot& snapshot);

// Instances that capture skips, because they are registered under the name of another machine.
[[nodiscard]] Findings capture_findings(const model::Catalog& catalog);

}  // namespace mesh::agent::doctor
