// The listener of ports.metrics, for a scraper on another host. It serves only /metrics, and only to the
// networks of http_config.allow_metrics_from. It has no TLS, so it takes no tokens. Its connections do not
// count against those of the API. API loop.
#pragma once

#include <memory>
#include <vector>

#include "base/telemetry/metrics.h"
#include "model/config/config.h"
#include "net/http/server.h"
#include "net/ip_network.h"

namespace mesh::daemon {

class MetricsListener final : net::HttpHandler {
 public:
  // `metrics` outlives it.
  MetricsListener(net::Loop& loop, const MetricRegistry& metrics, const model::ConfigHttp& restrictions);

  // Binds ports.metrics on the address `bind`.
  Status listen(const model::Config& config);

 private:
  void handle(net::HttpRequest request, const net::HttpPeer& peer,
              std::unique_ptr<net::HttpExchange> exchange) override;
  [[nodiscard]] net::HttpResponse respond(const net::HttpRequest& request,
                                          const net::IpAddress& client) const;

  const MetricRegistry& metrics_;
  std::vector<net::IpNetwork> scrapers_;
  net::HttpOriginServer server_;
};

}  // namespace mesh::daemon
