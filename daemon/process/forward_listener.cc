#include "daemon/process/forward_listener.h"

namespace mesh::daemon {
namespace {

// A forwarded connection stops counting here after its upgrade. A whole office may share one address.
constexpr std::size_t kForwardConnectionsMax = 1024;
constexpr std::size_t kForwardConnectionsPerClientMax = 512;
constexpr net::HttpServerLimits kForwardLimits{.body_bytes_max = 64 * 1024,
                                               .connections_max = kForwardConnectionsMax,
                                               .connections_per_client_max = kForwardConnectionsPerClientMax,
                                               .held_bytes_max = 16 * 1024 * 1024,
                                               .nosniff = true,
                                               .body_time_max = seconds(10),
                                               .idle_time_max = seconds(15)};

}  // namespace

ForwardListener::ForwardListener(net::Loop& loop, agent::HttpApi& api)
    : api_(api), server_(loop, *this, kForwardLimits) {}

Status ForwardListener::listen(const model::Config& config, const HttpsFiles& files) {
  MESH_TRY(ip, net::IpAddress::parse(config.bind).context("bind"));
  return server_.listen(net::Endpoint(ip, static_cast<std::uint16_t>(config.ports.forward)), handshakes_,
                        [&files] {
                          net::TlsServerOptions options = files.tls();
                          options.alpn = {"http/1.1"};
                          return options;
                        });
}

}  // namespace mesh::daemon
