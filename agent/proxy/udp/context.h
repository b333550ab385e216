// What the UDP tunnels of one worker share. Worker loop only.
#pragma once

#include "agent/proxy/udp/flow_table.h"
#include "agent/proxy/udp/meter.h"
#include "agent/proxy/udp/ports.h"

namespace mesh::proxy {

inline constexpr std::size_t kUdpSocketsPerCallerMax = 4'096;
inline constexpr std::size_t kUdpSocketsGuaranteed = 64;  // per worker

struct UdpContext {
  explicit UdpContext(WorkerContext& context);

  // Sweeps `ports` for as long as some are parked.
  void sweep_soon();
  // Call these before the worker's snapshot changes, and before the ports go to another process. They discard
  // the replies that wait for denied callers, which the next policy may allow.
  void before_snapshot(const ProxySnapshot& next);
  void before_handover();

  WorkerContext& worker;
  UdpPorts& ports;  // of all workers
  UdpMeters meters;
  UdpFlowTable sockets;  // the flows to this host's applications

 private:
  void sweep();
  [[nodiscard]] bool is_denied(const UdpPortRecord& record) const;
  void count_late(std::vector<UdpPorts::Discarded> discarded);

  bool has_policy_ = false;
  net::Timer sweep_timer_;
};

}  // namespace mesh::proxy
