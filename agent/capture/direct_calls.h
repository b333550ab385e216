// Which processes of this host hold connections that bypass the mesh. Any thread.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "agent/capture/direct_connections.h"
#include "agent/capture/direct_counts.h"
#include "agent/proxy/snapshot/process_rules.h"
#include "agent/proxy/snapshot/registered_address.h"

namespace mesh::agent {

using AddressFilter = std::function<bool(const net::Address&)>;

// The established connections to the wanted addresses. Those that nftables has redirected to the agent still
// show their original address, and are omitted. Pure.
[[nodiscard]] std::vector<TcpConnection> direct_calls_among(std::span<const TcpConnection> connections,
                                                            const AddressFilter& wanted);
// The same for this host, grouped. Blocks; see direct_connections.h. `cgroup_root` may be empty.
[[nodiscard]] Result<std::vector<Dials>> list_direct_calls(const AddressFilter& wanted,
                                                           const std::string& cgroup_root);

struct AgentProcess {
  std::string cgroup{};  // as in Dials
  std::uint32_t uid = 0;
};
// Sets Dials::same_host, and omits the agent's connections. It makes them for its proxy and its checks, and
// to verify that a port is closed. Pure.
[[nodiscard]] std::vector<Dials> application_dials(std::vector<Dials> dials, const OwnAddresses& own,
                                                   const AgentProcess& agent);

// Whether capture redirects TCP connections to this address.
[[nodiscard]] bool is_captured_address(const proxy::RegisteredTable& table, const net::Address& address);

// The service as which such a process would call through the mesh, even if it has exited. Empty: none. Pure.
[[nodiscard]] std::string service_of_process(const proxy::ProcessRules& rules, const std::string& cgroup_root,
                                             const std::string& cgroup, std::uint32_t uid);

// "2 direct connections to 10.0.0.12:3306, 1 to 10.0.0.13:11211", with at most a few addresses.
[[nodiscard]] std::string describe_calls(std::span<const Dials> calls);

}  // namespace mesh::agent
