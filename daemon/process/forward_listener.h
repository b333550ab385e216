// The listener of ports.forward, for people's workstations. HttpApi::handle_workstation() serves it. Its
// connections and handshakes do not count against those of the API. API loop.
#pragma once

#include <memory>

#include "agent/http_api/api.h"
#include "daemon/https_files.h"
#include "net/http/server.h"

namespace mesh::daemon {

class ForwardListener final : net::HttpHandler {
 public:
  // All arguments here and below outlive it.
  ForwardListener(net::Loop& loop, agent::HttpApi& api);

  // Binds ports.forward on the address `bind`.
  Status listen(const model::Config& config, const HttpsFiles& files);

 private:
  void handle(net::HttpRequest request, const net::HttpPeer& peer,
              std::unique_ptr<net::HttpExchange> exchange) override {
    api_.handle_workstation(std::move(request), peer, std::move(exchange));
  }

  agent::HttpApi& api_;
  net::HandshakePool handshakes_{{.threads = 1, .thread_name = "forward-tls"}};
  net::HttpOriginServer server_;
};

}  // namespace mesh::daemon
