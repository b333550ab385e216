#include "daemon/process/metrics_listener.h"

#include <algorithm>

#include "agent/http_api/call.h"

namespace mesh::daemon {
namespace {

constexpr std::size_t kScrapeConnectionsMax = 64;
constexpr std::size_t kScrapeConnectionsPerClientMax = 8;
constexpr net::HttpServerLimits kScrapeLimits{.body_bytes_max = 1024,
                                              .connections_max = kScrapeConnectionsMax,
                                              .connections_per_client_max = kScrapeConnectionsPerClientMax,
                                              .gzip_bytes_min = 4096,
                                              .nosniff = true};

}  // namespace

MetricsListener::MetricsListener(net::Loop& loop, const MetricRegistry& metrics,
                                 const model::ConfigHttp& restrictions)
    : metrics_(metrics),
      scrapers_(net::parse_networks(restrictions.allow_metrics_from)),
      server_(loop, *this, kScrapeLimits) {}

Status MetricsListener::listen(const model::Config& config) {
  MESH_TRY(ip, net::IpAddress::parse(config.bind).context("bind"));
  return server_.listen(net::Endpoint(ip, static_cast<std::uint16_t>(config.ports.metrics)));
}

void MetricsListener::handle(net::HttpRequest request, const net::HttpPeer& peer,
                             std::unique_ptr<net::HttpExchange> exchange) {
  exchange->reply(respond(request, peer.remote.address().ip));
}

net::HttpResponse MetricsListener::respond(const net::HttpRequest& request,
                                           const net::IpAddress& client) const {
  if (std::ranges::none_of(scrapers_, [&client](const net::IpNetwork& one) { return one.holds(client); }))
    return agent::plain_text(
        403, fmt::format("http_config.allow_metrics_from does not include {}", client.to_string()));
  const bool reads = request.method == net::HttpMethod::Get || request.method == net::HttpMethod::Head;
  if (!reads || request.path() != "/metrics")
    return agent::plain_text(404, "this port serves only GET /metrics");
  return agent::metrics_response(&metrics_, request.headers);
}

}  // namespace mesh::daemon
