#include "agent/proxy/telemetry/link_probes.h"

#include "net/loop/loop.h"

namespace mesh::proxy {
namespace {

constexpr Duration kLinkProbePause = milliseconds(20);

}  // namespace

LinkProbes::LinkProbes(net::Loop& loop, LinkTally& links, Duration delay)
    : loop_(loop), links_(links), delay_(delay), timer_(loop, [this] { poll(); }) {}

void LinkProbes::schedule() {
  probes_.clear();
  const std::vector<CalledHost>& hosts = links_.called();
  for (std::size_t seen = 0; seen < hosts.size() && probes_.size() < kLinkProbesMax; ++seen) {
    const CalledHost& host = hosts[next_++ % hosts.size()];
    if (host.needs_probe) probes_.push_back({host.node_id, host.address, std::nullopt});
  }
  deadline_ = loop_.now() + delay_ + kLinkProbeTimeMax;
  if (!probes_.empty()) timer_.start_after(delay_);
}

void LinkProbes::poll() {
  if (loop_.now() >= deadline_) return probes_.clear();
  for (Probe& probe : probes_)
    if (!probe.handshake) probe.handshake.emplace(probe.address);
  std::erase_if(probes_, [this](const Probe& probe) {
    const std::optional<Duration> round_trip = probe.handshake->round_trip();
    if (round_trip) links_.add_handshake(probe.node_id, *round_trip);
    return round_trip.has_value();
  });
  if (!probes_.empty()) timer_.start_after(kLinkProbePause);
}

}  // namespace mesh::proxy
