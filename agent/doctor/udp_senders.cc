#include "agent/doctor/udp_senders.h"

namespace mesh::agent::doctor {

Findings udp_sender_findings(const UdpSenderFact& host) {
  Place place{"udp", "this host"};
  if (host.refused != 0 && !host.failure.empty())
    return {fault(
        std::move(place),
        fmt::format("UDP to mesh addresses is refused (datagrams: {}): {}", host.refused, host.failure),
        "send to the service's real address, or use TCP; or give meshd-steer BPF and cgroup v2, and run "
        "'systemctl restart meshd-steer'")};
  if (host.lost == 0) return {};
  return {warning(
      std::move(place),
      fmt::format("UDP to mesh addresses was dropped before the agent read it (datagrams: {})", host.lost),
      "give the agent more CPU time or send less, unless the agent was stopped")};
}

}  // namespace mesh::agent::doctor
