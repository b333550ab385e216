// Measures the round trips that a worker's sockets cannot show (link_tally.h), with one TCP handshake per
// host and report for all workers together. Worker loop only.
#pragma once

#include "agent/proxy/telemetry/handshake_table.h"
#include "agent/proxy/telemetry/link_tally.h"
#include "net/loop/timer.h"
#include "net/socket/handshake_probe.h"

namespace mesh::proxy {

inline constexpr std::size_t kLinkProbesMax = 32;  // per worker and report; further hosts take turns
// All agents report at the same time, so each probe starts at a random time up to this long after the report.
inline constexpr Duration kLinkProbeDelayMax = seconds(7);
inline constexpr Duration kLinkProbeTimeMax = milliseconds(2500);

class LinkProbes {
 public:
  // The arguments outlive the object.
  LinkProbes(net::Loop& loop, LinkTally& links, HandshakeTable& table,
             Duration delay_max = kLinkProbeDelayMax);

  // Call before each report. Passes the results of any worker's probes to the LinkTally.
  void collect();
  // Call after each report. Replaces the probes of the previous one.
  void schedule();

 private:
  struct Probe {
    std::string node_id;
    net::Address address;
    MonoTime start;
    std::optional<net::HandshakeProbe> handshake;
  };
  void poll();

  net::Loop& loop_;
  LinkTally& links_;
  HandshakeTable& table_;
  Duration delay_max_;
  std::vector<Probe> probes_;
  std::size_t next_ = 0;  // position among the hosts, if there are too many
  net::Timer timer_;
};

}  // namespace mesh::proxy
