// What the UDP tunnels of one worker share. Worker loop only.
#pragma once

#include "agent/proxy/udp/flow_table.h"
#include "agent/proxy/udp/meter.h"

namespace mesh::proxy {

inline constexpr std::size_t kUdpSocketsMax = 16'384;  // of the host; fewer than its ephemeral ports
inline constexpr std::size_t kUdpSocketsPerCallerMax = 4'096;
inline constexpr std::size_t kUdpSocketsGuaranteed = 64;  // per worker

struct UdpContext {
  explicit UdpContext(WorkerContext& context)
      : worker(context),
        meters(context),
        sockets(context.loop(),
                {.per_caller = kUdpSocketsPerCallerMax,
                 .total = std::min(kUdpSocketsMax, context.limits().connections_max / 4),
                 .guaranteed = kUdpSocketsGuaranteed},
                context.udp_sockets(), context.metrics().families().udp_flows.with({"inbound"})) {}

  WorkerContext& worker;
  UdpMeters meters;
  UdpFlowTable sockets;  // the flows to this host's applications
};

}  // namespace mesh::proxy
