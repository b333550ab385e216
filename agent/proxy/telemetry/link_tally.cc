#include "agent/proxy/telemetry/link_tally.h"

#include <algorithm>

#include "base/hash.h"

namespace mesh::proxy {
namespace {

constexpr std::uint32_t kLinkReportsKept = 30;  // after that, a socket counts from its start again
// By so much, plus a quarter, the average round trip may exceed the shortest and still confirm it.
constexpr Duration kRoundTripTolerance = microseconds(500);

std::uint64_t link_key(const TalliedLink& link) {
  return xxh3_64(link.node_id, xxh3_64(link.service.text(), xxh3_64(link.source.text())));
}

}  // namespace

void LinkTally::sample(const TalliedLink& link, int socket) {
  if (sampled_++ < kSampledLinksMax) add(link, socket, net::sample_path(socket));
}

void LinkTally::add(const TalliedLink& link, int socket, const net::PathSample& path) {
  const net::SentSegments counters = path.segments;
  const std::uint64_t key = link_key(link);
  Socket before = std::exchange(sockets_[socket], {key, counters, report_});
  const bool reused = before.link != key || counters.total < before.counters.total ||
                      counters.retransmitted < before.counters.retransmitted;
  if (reused) before.counters = {};
  net::SentSegments& growth = growth_[key];
  growth.total += counters.total - before.counters.total;
  growth.retransmitted += counters.retransmitted - before.counters.retransmitted;
  if (counters.total == before.counters.total || path.shortest == Duration{}) return;
  Host& host = hosts_[std::string(link.node_id)];
  host.shortest = std::min(host.shortest.value_or(path.shortest), path.shortest);
  host.longest = std::max(host.longest, path.average);
}

void LinkTally::adopt(const TalliedLink& link, int socket) {
  sockets_[socket] = {link_key(link), net::sample_path(socket).segments, report_};
}

void LinkTally::add_handshake(const std::string& node_id, Duration round_trip) {
  hosts_[node_id].handshake = round_trip;
}

std::optional<Duration> LinkTally::round_trip(CalledHost called) {
  Host& host = hosts_[called.node_id];
  called.needs_probe = !host.shortest || host.longest > *host.shortest * 5 / 4 + kRoundTripTolerance;
  called.round_trip = called.needs_probe ? host.handshake : host.shortest;
  host.called = std::move(called);
  return host.called->round_trip;
}

net::SentSegments LinkTally::take(const TalliedLink& link) {
  const auto found = growth_.extract(link_key(link));
  return found ? found.mapped() : net::SentSegments();
}

void LinkTally::end_report() {
  ++report_;
  sampled_ = 0;
  called_.clear();
  for (auto& [node_id, host] : hosts_)
    if (host.called) called_.push_back(std::move(*host.called));
  hosts_.clear();
  if (sockets_.empty()) return;
  growth_.clear();
  std::erase_if(sockets_,
                [this](const auto& entry) { return report_ - entry.second.report > kLinkReportsKept; });
}

}  // namespace mesh::proxy
