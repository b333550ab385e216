// What the UDP tunnels of one worker share. Worker loop only.
#pragma once

#include "agent/proxy/udp/flow_table.h"
#include "agent/proxy/udp/meter.h"

namespace mesh::proxy {

inline constexpr std::size_t kUdpSocketsPerCallerMax = 4'096;
inline constexpr std::size_t kUdpSocketsGuaranteed = 64;  // per worker

struct UdpContext {
  explicit UdpContext(WorkerContext& context);

  // Sweeps `ports` for as long as some are parked.
  void sweep_soon();

  WorkerContext& worker;
  UdpPorts& ports;  // of all workers
  UdpMeters meters;
  UdpFlowTable sockets;  // the flows to this host's applications

 private:
  void sweep();

  net::Timer sweep_timer_;
};

}  // namespace mesh::proxy
