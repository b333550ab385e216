// The metrics of one peering on one server.
#pragma once

#include "base/telemetry/metrics.h"

namespace mesh::server {

struct PeerMetrics {
  // `registry` may be null. An empty alias only declares the metrics.
  PeerMetrics(MetricRegistry* registry, std::string_view alias);

  Gauge healthy;
  Gauge failing;  // unlike !healthy, excludes an unused token and a deleted peering
  Gauge over_quota;
  Gauge reachable;
  Gauge imported_rows;
  Counter received_bytes;
  Counter rejected_rows;
  Counter stream_failures;
};

}  // namespace mesh::server
