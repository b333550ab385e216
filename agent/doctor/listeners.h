// Compares local services with what their applications really listen on. Blocks on the kernel; any thread.
#pragma once

#include <span>

#include "agent/doctor/finding.h"
#include "agent/proxy/snapshot/snapshot.h"
#include "agent/state/local_state.h"
#include "net/host/socket_owner.h"

namespace mesh::agent::doctor {

// The TCP listeners among `sockets` that belong to a service with `exposure: mesh`, but that other hosts can
// still reach. Pure.
[[nodiscard]] Findings open_listener_findings(const LocalState& local, const proxy::ProcessRules& rules,
                                              const proxy::CgroupNow& cgroups,
                                              std::span<const net::SocketEntry> sockets, bool udp = false);

// Those of this host, the Unix sockets that the agent cannot use, and TCP checks that the application
// penalizes.
[[nodiscard]] Findings application_listener_findings(const LocalState& local,
                                                     const proxy::ProxySnapshot& snapshot,
                                                     ReservedPaths reserved);

}  // namespace mesh::agent::doctor
