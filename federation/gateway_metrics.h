// The metrics of a mesh gateway.
#pragma once

#include "base/telemetry/metrics.h"

namespace mesh::federation {

struct PeerLinkMetrics {
  PeerLinkMetrics(MetricRegistry& registry, std::string_view peer);

  Gauge links, tunnels, buffered_bytes;
  Counter link_failures, sent_bytes, received_bytes;
  Counter opened, denied, unreachable, no_link, overloaded;
};

[[nodiscard]] CounterFamily gateway_rejections(MetricRegistry& registry);

}  // namespace mesh::federation
