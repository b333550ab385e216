// The scenario as the proxy sees it: web calls api, whose route may mirror requests to shadow.
#pragma once

#include "agent/proxy/snapshot/snapshot.h"
#include "tests/sim/proxy/scenario.h"

namespace mesh::proxy_sim {

inline constexpr std::uint32_t kClientUid = 1000;

[[nodiscard]] net::Address to_address(SocketAddress address);
[[nodiscard]] std::string instance_id(std::size_t instance);

// Creates the certificates. Call it before the first run, whose random numbers it would otherwise use.
void prepare_snapshots();

// Without the parts that troubles change.
[[nodiscard]] proxy::ProxySnapshot make_snapshot(const Scenario& scenario, std::size_t host);
// Sets those parts.
void update_snapshot(proxy::ProxySnapshot& snapshot, const Scenario& scenario, std::size_t host, Time now);

}  // namespace mesh::proxy_sim
