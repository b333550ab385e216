// What the agent asks meshd-steer about connections that bypass the mesh (docs/internals/formats/steer.md).
// Plain values; any thread.
//
// A control group is named by its path with a leading slash. An empty name means that it is unknown.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "base/schema/message.h"
#include "net/address.h"

namespace mesh::agent {

inline constexpr std::size_t kHookedAddressesMax = 4096;  // the same number stands in dials.bpf.c

#define MESH_COUNTS_REQUEST_FIELDS(F)                                            \
  F(1, bool, inbound, "Inbound", "return the counters of the guarded ports")     \
  F(2, bool, dials, "Dials", "return the dials since the previous such request") \
  F(3, ListOf<std::string>, watched, "Watched", "with Dials: count those to these addresses from now on")
struct CountsRequest {
  MESH_MESSAGE(CountsRequest, MESH_COUNTS_REQUEST_FIELDS)
};

// The exposure guard has two layers. Each counter rises until the kernel drops it.
#define MESH_INBOUND_COUNT_FIELDS(F)                            \
  F(1, std::string, client, "Client", "an IP address")          \
  F(2, std::uint32_t, port, "Port", "as in GuardedPort::key()") \
  F(3, std::uint64_t, bpf, "BPF", "")                           \
  F(4, std::uint64_t, nftables, "Nftables", "")
struct InboundCount {
  MESH_MESSAGE(InboundCount, MESH_INBOUND_COUNT_FIELDS)
};

// The connections of one user in one control group to one address.
#define MESH_DIALS_FIELDS(F)                             \
  F(1, std::string, address, "Address", "with the port") \
  F(2, std::string, cgroup, "Cgroup", "")                \
  F(3, std::uint32_t, uid, "UID", "")                    \
  F(4, std::uint64_t, connections, "Connections", "")    \
  F(5, bool, same_host, "SameHost", "the address is this host's; set by the agent")
struct Dials {
  MESH_MESSAGE(Dials, MESH_DIALS_FIELDS)
};

// The captures that are in effect.
#define MESH_CAPTURE_SCOPE_FIELDS(F)                                                    \
  F(1, ListOf<std::string>, units, "Units", "or templates")                             \
  F(2, ListOf<std::string>, cgroups, "Cgroups", "")                                     \
  F(3, ListOf<std::uint32_t>, users, "Users", "")                                       \
  F(4, ListOf<std::string>, exceptions, "Exceptions", "networks that are not captured") \
  F(5, std::string, agent_cgroup, "AgentCgroup", "it is not captured")
struct CaptureScope {
  MESH_MESSAGE(CaptureScope, MESH_CAPTURE_SCOPE_FIELDS)

  // As in the kernel, the deepest control group with a rule decides, and otherwise the user.
  [[nodiscard]] bool covers(std::string_view cgroup, std::uint32_t uid) const;
  [[nodiscard]] bool exempts(const net::IpAddress& destination) const;
};

#define MESH_DIRECT_COUNTS_FIELDS(F)                                                       \
  F(1, ListOf<InboundCount>, inbound, "Inbound", "")                                       \
  F(2, bool, inbound_full, "InboundFull", "further clients are not counted")               \
  F(3, ListOf<Dials>, dials, "Dials", "")                                                  \
  F(4, bool, dials_full, "DialsFull", "some were not counted")                             \
  F(5, std::string, dial_fault, "DialFault", "why the dials to Watched cannot be counted") \
  F(6, CaptureScope, captures, "Captures", "")                                             \
  F(7, std::string, inbound_fault, "InboundFault", "why Inbound could not be read")
struct DirectCounts {
  MESH_MESSAGE(DirectCounts, MESH_DIRECT_COUNTS_FIELDS)
};

// The name of a path below the root. Bytes other than printable ASCII become question marks.
[[nodiscard]] std::string cgroup_name(std::string_view path);
// The names of those that exist. Blocks. `root` is the mount point, and may be empty.
[[nodiscard]] std::map<std::uint64_t, std::string> cgroup_names(const std::string& root,
                                                                const std::set<std::uint64_t>& ids);
// The system unit that contains the control group, or else the group's own name.
[[nodiscard]] std::string unit_or_cgroup(std::string_view cgroup);

}  // namespace mesh::agent
