#include "agent/proxy/telemetry/link_probes.h"

#include <algorithm>

#include "base/hash.h"
#include "net/loop/loop.h"

namespace mesh::proxy {
namespace {

constexpr Duration kLinkProbePause = milliseconds(20);

// The nanoseconds of the monotonic clock differ between hosts and between reports.
Duration link_probe_delay(std::string_view node_id, MonoTime now, Duration delay_max) {
  const Duration delay_min = delay_max / 7;
  const std::uint64_t draw = xxh3_64(node_id, static_cast<std::uint64_t>(now.time_since_epoch().count()));
  const auto range = static_cast<std::uint64_t>((delay_max - delay_min).count()) + 1;
  return delay_min + Duration(static_cast<std::int64_t>(draw % range));
}

}  // namespace

LinkProbes::LinkProbes(net::Loop& loop, LinkTally& links, HandshakeTable& table, Duration delay_max)
    : loop_(loop), links_(links), table_(table), delay_max_(delay_max), timer_(loop, [this] { poll(); }) {}

void LinkProbes::collect() {
  const MonoTime now = loop_.now();
  for (const CalledHost& host : links_.called())
    if (const auto round_trip = table_.recent(host.node_id, now))
      links_.add_handshake(host.node_id, *round_trip);
}

void LinkProbes::schedule() {
  probes_.clear();
  const MonoTime now = loop_.now();
  const std::vector<CalledHost>& hosts = links_.called();
  for (std::size_t seen = 0; seen < hosts.size() && probes_.size() < kLinkProbesMax; ++seen) {
    const CalledHost& host = hosts[next_++ % hosts.size()];
    if (!host.needs_probe || !table_.claim(host.node_id, now)) continue;
    const MonoTime start = now + link_probe_delay(host.node_id, now, delay_max_);
    probes_.push_back({host.node_id, host.address, start, std::nullopt});
  }
  poll();
}

void LinkProbes::poll() {
  const MonoTime now = loop_.now();
  for (Probe& probe : probes_)
    if (!probe.handshake && now >= probe.start) probe.handshake.emplace(probe.address);
  std::erase_if(probes_, [&](const Probe& probe) {
    const std::optional<Duration> round_trip = probe.handshake ? probe.handshake->round_trip() : std::nullopt;
    if (round_trip) table_.record(probe.node_id, *round_trip, now);
    return round_trip || now >= probe.start + kLinkProbeTimeMax;
  });
  MonoTime next = kNever;
  for (const Probe& probe : probes_)
    next = std::min<MonoTime>(next, probe.handshake ? now + kLinkProbePause : probe.start);
  if (next != kNever) timer_.start_at(next);
}

}  // namespace mesh::proxy
