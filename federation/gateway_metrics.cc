#include "federation/gateway_metrics.h"

namespace mesh::federation {
namespace {

MetricOptions by_peer(const char* name, const char* help, const char* label = nullptr) {
  MetricOptions options{.name = name, .help = help, .labels = {"peer"}, .expires = true};
  if (label != nullptr) options.labels.emplace_back(label);
  return options;
}

}  // namespace

GatewayMetrics register_gateway_metrics(MetricRegistry& registry) {
  GatewayMetrics all;
  all.buffered_bytes = registry.gauges(
      by_peer("meshd_mesh_gateway_buffered_bytes", "Bytes in tunnels that are waiting for slow readers"));
  all.bytes = registry.counters(
      by_peer("meshd_mesh_gateway_bytes_total", "Bytes on links to the peer, by direction", "direction"));
  all.link_failures = registry.counters(by_peer("meshd_mesh_gateway_link_failures_total",
                                                "Lost links, and failed dials while the peer has no link"));
  all.links =
      registry.gauges(by_peer("meshd_mesh_gateway_links", "Links to the peer that accept new tunnels"));
  all.rejections = registry.counters(
      {"meshd_mesh_gateway_rejected_total", "Connections rejected before authentication", {"reason"}});
  all.events = registry.counters(by_peer("meshd_mesh_gateway_tunnel_events_total",
                                         "Tunnels opened, rejected or reset, by event", "event"));
  all.tunnels = registry.gauges(by_peer("meshd_mesh_gateway_tunnels", "Open tunnels to and from the peer"));
  return all;
}

PeerLinkMetrics::PeerLinkMetrics(MetricRegistry& registry, std::string_view peer) {
  const GatewayMetrics all = register_gateway_metrics(registry);
  links = all.links.with({peer});
  tunnels = all.tunnels.with({peer});
  buffered_bytes = all.buffered_bytes.with({peer});
  link_failures = all.link_failures.with({peer});
  sent_bytes = all.bytes.with({peer, "sent"});
  received_bytes = all.bytes.with({peer, "received"});
  opened = all.events.with({peer, "opened"});
  denied = all.events.with({peer, "denied"});
  unreachable = all.events.with({peer, "unreachable"});
  no_link = all.events.with({peer, "no_link"});
  overloaded = all.events.with({peer, "overloaded"});
}

}  // namespace mesh::federation
