#include "server/peering/peer_metrics.h"

namespace mesh::server {

PeerMetrics::PeerMetrics(MetricRegistry* registry, std::string_view alias) {
  if (registry == nullptr) return;
  const auto options = [](const char* name, const char* help) {
    return MetricOptions{.name = name, .help = help, .labels = {"peer"}, .expires = true};
  };
  const auto gauge = [&](const char* name, const char* help) {
    const GaugeFamily family = registry->gauges(options(name, help));
    return alias.empty() ? Gauge() : family.with({alias});
  };
  const auto counter = [&](const char* name, const char* help) {
    const CounterFamily family = registry->counters(options(name, help));
    return alias.empty() ? Counter() : family.with({alias});
  };
  healthy = gauge("meshd_peering_healthy", "1 if the peering is ACTIVE, otherwise 0.");
  failing = gauge("meshd_peering_failing", "1 if the peering is FAILING or ESTABLISHING.");
  over_quota = gauge("meshd_peering_over_quota", "1 if the peer's export exceeds its quota.");
  reachable = gauge("meshd_peering_reachable", "1 if any gateway of this cluster has a link to the peer.");
  imported_rows = gauge("meshd_peering_imported_rows", "Rows imported from the peer.");
  received_bytes = counter("meshd_peering_received_bytes_total", "Bytes of updates received from the peer.");
  rejected_rows = counter("meshd_peering_rejected_rows_total", "Invalid rows received from the peer.");
  stream_failures = counter("meshd_peering_stream_failures_total", "Failed watch streams to the peer.");
}

}  // namespace mesh::server
