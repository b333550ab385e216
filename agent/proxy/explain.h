// Why a connection from one service to another would be made or refused, step by step, by the data plane's own tables and
// decisions (`meshctl explain`). Each step is a finding; the first error is where it ends. Pure; any thread.
//
// What only the moment tells is not in it: limits, a program that does not listen, a host that cannot be reached. See probe/ for those.
#pragma once

#include <string>

#include "agent/proxy/auth/caller.h"
#include "agent/proxy/snapshot/snapshot.h"
#include "model/telemetry/connection.h"
#include "model/telemetry/finding.h"

namespace mesh::proxy {

[[nodiscard]] model::Diagnosis explain(const ProxySnapshot& snapshot, const model::ExplainQuestion& question);

// The services and subsets that the connection or request may be routed to, including failover targets.
[[nodiscard]] std::vector<model::RouteTarget> route_targets(const ProxySnapshot& snapshot,
                                                            const model::ExplainQuestion& question);

// Who a process of this host is when it calls, and why (`meshctl whoami`).
[[nodiscard]] model::ProcessIdentity identify(const ProxySnapshot& snapshot, const CallerFacts& facts, const CgroupNow& now);

}  // namespace mesh::proxy
