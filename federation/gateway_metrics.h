// The metrics of a mesh gateway.
#pragma once

#include "base/telemetry/metrics.h"

namespace mesh::federation {

struct GatewayMetrics {
  GaugeFamily links, tunnels, buffered_bytes;
  CounterFamily link_failures, bytes, events, rejections;
};

// Repeated calls return the same families.
GatewayMetrics register_gateway_metrics(MetricRegistry& registry);

struct PeerLinkMetrics {
  PeerLinkMetrics(MetricRegistry& registry, std::string_view peer);

  Gauge links, tunnels, buffered_bytes;
  Counter link_failures, sent_bytes, received_bytes;
  Counter opened, denied, unreachable, no_link, overloaded;
};

}  // namespace mesh::federation
