#include "federation/gateway_metrics.h"

namespace mesh::federation {
namespace {

MetricOptions by_peer(const char* name, const char* help, const char* label = nullptr) {
  MetricOptions options{.name = name, .help = help, .labels = {"peer"}, .expires = true};
  if (label != nullptr) options.labels.emplace_back(label);
  return options;
}

}  // namespace

PeerLinkMetrics::PeerLinkMetrics(MetricRegistry& registry, std::string_view peer) {
  const auto gauge = [&](const char* name, const char* help) {
    return registry.gauges(by_peer(name, help)).with({peer});
  };
  links = gauge("meshd_mesh_gateway_links", "Links that accept new tunnels");
  tunnels = gauge("meshd_mesh_gateway_tunnels", "Open tunnels");
  buffered_bytes = gauge("meshd_mesh_gateway_buffered_bytes", "Bytes waiting for slow readers");
  const auto failures =
      registry.counters(by_peer("meshd_mesh_gateway_link_failures_total", "Failed dials and lost links"));
  link_failures = failures.with({peer});
  const auto bytes =
      registry.counters(by_peer("meshd_mesh_gateway_bytes_total", "Bytes on links", "direction"));
  sent_bytes = bytes.with({peer, "sent"});
  received_bytes = bytes.with({peer, "received"});
  const auto results = registry.counters(
      by_peer("meshd_mesh_gateway_tunnel_events_total", "Tunnels opened, rejected or reset", "event"));
  opened = results.with({peer, "opened"});
  denied = results.with({peer, "denied"});
  unreachable = results.with({peer, "unreachable"});
  no_link = results.with({peer, "no_link"});
  overloaded = results.with({peer, "overloaded"});
}

CounterFamily gateway_rejections(MetricRegistry& registry) {
  return registry.counters({.name = "meshd_mesh_gateway_rejected_total",
                            .help = "Connections rejected before authentication",
                            .labels = {"reason"}});
}

}  // namespace mesh::federation
