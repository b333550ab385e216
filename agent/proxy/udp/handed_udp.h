// The UDP flows that a process passes to its successor (docs/internals/formats/parcel.md). Plain values.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/os/fd.h"
#include "base/schema/message.h"

namespace mesh::proxy {

// clang-format off
// A flow from an application of this host.
#define MESH_HANDED_UDP_FLOW_FIELDS(F)                                                 \
  F(1, std::uint64_t, socket, "Socket", "the kernel's cookie")                         \
  F(2, std::uint32_t, uid, "UID", "")                                                  \
  F(3, std::uint64_t, cgroup, "Cgroup", "0: unknown")                                  \
  F(4, std::string, sender, "Sender", "")                                              \
  F(5, std::string, mesh, "Mesh", "the address that it sends to")                      \
  F(6, std::uint64_t, instance, "Instance", "a model::InstanceHash")                   \
  F(7, std::uint64_t, tunnel, "Tunnel", "equal for the flows that shared a tunnel")
struct HandedUdpFlow {
  MESH_MESSAGE(HandedUdpFlow, MESH_HANDED_UDP_FLOW_FIELDS)
};
// clang-format on

struct HandedUdp {
  std::vector<HandedUdpFlow> flows{};
  std::vector<UniqueFd> sockets{};  // of the flows to this host's applications
  bool is_withheld = false;  // the predecessor still runs, and its release passes nothing; not transmitted

  [[nodiscard]] bool empty() const { return flows.empty() && sockets.empty(); }
};

}  // namespace mesh::proxy
