// Moves a host's UDP flows to and from another process, and starts UDP once those of the previous process
// have arrived. The first worker's loop only.
#pragma once

#include <vector>

#include "agent/proxy/udp/handed_udp.h"
#include "agent/proxy/udp/router.h"

namespace mesh::proxy {

inline constexpr Duration kUdpHandoverWaitMax = seconds(3);  // from the first snapshot

class UdpHandover {
 public:
  // `router` is null if the host sends no UDP. Both outlive this object.
  UdpHandover(UdpContext& context, UdpRouter* router) : context_(context), router_(router) {}

  void on_snapshot();
  // The first call ends UdpPorts::is_awaited(). A draining process may pass more sockets later.
  void receive(HandedUdp handed);
  // What no earlier call has returned. REQUIRES that the router has stopped.
  [[nodiscard]] HandedUdp take();

 private:
  void reserve_withheld_ports();

  UdpContext& context_;
  UdpRouter* router_;
  std::vector<HandedUdp> waiting_;  // for the first snapshot
  bool has_snapshot_ = false;
  bool has_given_flows_ = false;
  net::Timer timeout_{context_.worker.loop(), [this] { receive({}); }};
};

}  // namespace mesh::proxy
