// Measures the round trips that a worker's sockets cannot show (link_tally.h), with one TCP handshake per
// host and report. Worker loop only.
#pragma once

#include "agent/proxy/telemetry/link_tally.h"
#include "net/loop/timer.h"
#include "net/socket/handshake_probe.h"

namespace mesh::proxy {

inline constexpr std::size_t kLinkProbesMax = 32;  // per worker and report; further hosts take turns
// Late in the step, so that the next report has a recent figure.
inline constexpr Duration kLinkProbeDelay = seconds(7);
inline constexpr Duration kLinkProbeTimeMax = milliseconds(2500);

class LinkProbes {
 public:
  LinkProbes(net::Loop& loop, LinkTally& links, Duration delay = kLinkProbeDelay);  // both outlive the object

  // Call after each report. Replaces the probes of the previous one.
  void schedule();

 private:
  struct Probe {
    std::string node_id;
    net::Address address;
    std::optional<net::HandshakeProbe> handshake;
  };
  void poll();

  net::Loop& loop_;
  LinkTally& links_;
  Duration delay_;
  std::vector<Probe> probes_;
  std::size_t next_ = 0;  // position among the hosts, if there are too many
  MonoTime deadline_{};
  net::Timer timer_;
};

}  // namespace mesh::proxy
