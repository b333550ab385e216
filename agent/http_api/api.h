// The HTTP API: takes a request apart, finds its route and gets it answered. Consul's paths, shapes and headers; the
// table of endpoints is route_list.h, documented in docs/reference/api.md.
//
// Glossary: route = one line of that table; reading = an answer from the agent's view; call = a request that somebody
// else answers; shared read = a reading of replicated data, which may block.
// Thread: the API loop. What it is given outlives it; the HTTP server that feeds it is stopped before it is destroyed.
// To add an endpoint: its line in route_list.h, its handler in the file of its group.
#pragma once

#include <memory>

#include "agent/http_api/audit.h"
#include "agent/http_api/call.h"
#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/mesh/relay_target.h"
#include "agent/http_api/remote/read_forwarder.h"
#include "agent/http_api/remote/read_server.h"
#include "agent/http_api/remote/siblings.h"
#include "agent/http_api/shared_reads.h"
#include "agent/http_api/static_files.h"
#include "agent/http_api/token_store.h"
#include "base/telemetry/metrics.h"
#include "base/rng.h"
#include "net/http/server.h"

namespace mesh::agent {

struct ApiOptions {
  MetricRegistry* metrics = nullptr;  // what /metrics shows and where the API counts
  AccessRules access{};
  HostParts host{};
  AuditLog audit{};
  std::span<const StaticFile> static_files{};
  std::unique_ptr<TokenStore> token_store{};  // null unless tokens persist
  Duration silence_timeout = kSilenceTimeout;
};

class HttpApi final : public net::HttpHandler {
 public:
  HttpApi(net::Loop& loop, AgentControl control, ServerClient& servers, Rng rng, ApiOptions options);

  // A newer view; REQUIRED once before the first request is answered with other than 500. Wakes blocking reads.
  void publish(AgentViewPtr view);
  // Serves requests relayed from other nodes, or denies them unless `enabled`. Call it before publish().
  void listen_for_relays(bool enabled) { relay_target_ = std::make_unique<RelayTarget>(parts_, audit_, enabled); }
  // Serves the reads that other agents forward, through a channel for one of the server's loops.
  [[nodiscard]] std::unique_ptr<net::RpcChannel> serve_reads(net::Loop& server_loop);
  void set_ui_url(std::string url) { parts_.access.ui_url = std::move(url); }
  // Before HttpOriginServer::stop(): lets go of whoever waits, so that the drain need not wait for them.
  void release_waiting() {
    read_server_.reset();
    reads_.finish_all();
    forwarder_.fail_waiting("the agent is stopping");
    parts_.taps.end_all();
    parts_.samples.end_all();
    mesh_.relays.end_all();
    relay_target_.reset();
  }

  BodyPlan body_plan(const net::HttpRequest& request) override;
  void handle(net::HttpRequest request, const net::HttpPeer& peer,
              std::unique_ptr<net::HttpExchange> exchange) override;

  // The same for ports.forward, which serves only sign-on and forwarding (mesh/forwarding.cc).
  void handle_workstation(net::HttpRequest request, const net::HttpPeer& peer, std::unique_ptr<net::HttpExchange> exchange);

  // Applies the tokens that changed in the configuration. The others keep any value set through the API,
  // and so does a token that is persisted.
  void reload_tokens(const model::AgentTokens& before, const model::AgentTokens& after);

  // What DNS may tell. REQUIRES a view.
  [[nodiscard]] model::Rights dns_rights() const;

  [[nodiscard]] std::size_t waiting_reads() const { return reads_.waiting(); }

 private:
  struct Request {
    const Route* route;
    net::HttpRequest http;
    Target target;
    ApiCaller caller;
    std::unique_ptr<net::HttpExchange> exchange;
  };

  void identify(Request&& request);
  void identify_workstation(Request&& request);
  void on_token(Request request, const Result<model::TokenCheckResponse>& known);
  void route(Request&& request);
  void read_shared(ReadForwarder::Read&& read, const ApiCaller* caller = nullptr);  // null: the forwarder returned the read
  void read_own(Request&& request);

  ApiParts parts_;
  std::unique_ptr<TokenStore> token_store_;
  AuditLog audit_;
  StaticRoutes static_routes_;
  AgentViewPtr view_;
  SharedReads reads_;
  Counter requests_;
  CounterFamily refusals_;
  MeshParts mesh_{parts_.loop};
  Siblings siblings_{parts_.loop};
  std::unique_ptr<RelayTarget> relay_target_;
  ReadForwarder forwarder_{parts_, [this](ReadForwarder::Read read) { read_shared(std::move(read)); }};
  std::unique_ptr<ReadServer> read_server_;  // null except in a server process
};

}  // namespace mesh::agent
