// Idle HTTP connections from other agents must not use up a service's limit or the host's.
#include <list>

#include "tests/unit/agent/proxy/by_hand.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::idle_connections_test {

void limit_db(Host& host, std::uint32_t connections_max) {
  const ServiceEndpoints limited{.service = "db", .ports = {}, .connections_max = connections_max};
  host.next.endpoints = table_of<EndpointTable>({{"db", std::make_shared<const ServiceEndpoints>(limited)}});
  host.publish();
}

// One worker of a calling agent. It speaks plain HTTP/2, as every release can.
struct AgentConnection {
  explicit AgentConnection(HttpSite& on) : site(on) {
    ByHand dialed(site.two, site.two.a.ids.services["web"], db_name(), {}, kMeshHttpAlpn);
    REQUIRE(dialed.stream != nullptr);
    stream = dialed.stream.get();
    session = net::ask_by_http2(std::move(dialed.stream), {}, observer);
  }
  net::HttpRecord& post(const std::string& target) {
    net::HttpRecord& request = requests.emplace_back();
    request.stream =
        session->request(net::http_request("POST", target, {{"x-meshd-instance", "db-1"}}), false, request);
    request.stream->send("x");
    request.stream->end({});
    return request;
  }
  int status_of(const net::HttpRecord& request) {
    REQUIRE(site.two.until([&] { return request.over(); }));
    return request.answer.status;
  }
  int call() { return status_of(post("/")); }
  // Returns once the application has the request.
  net::HttpRecord& hold() {
    const auto& seen = site.server.requests;
    const std::size_t count = seen.size();
    net::HttpRecord& request = post("/hold");
    REQUIRE(site.two.until([&] { return seen.size() > count && seen.back()->ended; }));
    return request;
  }

  HttpSite& site;
  HttpSite::Client observer;
  net::TlsStream* stream = nullptr;
  std::unique_ptr<net::HttpClientSession> session;
  std::list<net::HttpRecord> requests;
};

struct LimitedSite : HttpSite {
  explicit LimitedSite(const ProxyLimits& limits = {}) : HttpSite(limits) {
    server.handle = [this](net::HttpRecord& request) {
      request.request.target == "/hold" ? held.push_back(&request) : net::HttpServer::echo(request);
    };
  }
  void add_idle(int count) {
    for (int n = 0; n < count; ++n) REQUIRE_EQ(agents.emplace_back(*this).call(), 200);
  }

  std::vector<net::HttpRecord*> held;
  std::list<AgentConnection> agents;
};

TEST_CASE("idle connections from agents count against neither a service's limit nor the default") {
  for (const std::uint32_t limit : {2U, 0U}) {
    LimitedSite site({.connections_per_service_max = 2});
    limit_db(site.two.b, limit);
    site.add_idle(5);
    for (AgentConnection& agent : site.agents) EXPECT_EQ(agent.call(), 200);

    const ByHand opaque(site.two, site.two.a.ids.services["web"], db_name());
    opaque.stream->write(encode_preface({"db-1", "main", {}, {}}));
    opaque.stream->write("GET /opaque HTTP/1.1\r\nHost: db\r\n\r\n");
    EXPECT(site.two.until([&] { return opaque.seen.received.ends_with("GET /opaque "); }));
  }
}

TEST_CASE("connections without an authorized request stay within seven eighths of the service's limit") {
  for (const bool denied : {true, false}) {
    for (const std::uint32_t limit : {8U, 0U}) {
      CAPTURE(denied);
      CAPTURE(limit);
      LimitedSite site({.connections_max = 128, .connections_per_service_max = limit != 0 ? 64U : 8U});
      Host& host = site.two.b;
      limit_db(host, limit);
      site.add_idle(1);
      host.rules({}, model::IntentionAction::Deny);
      host.publish();
      for (int n = 0; n < 7; ++n) {
        AgentConnection& agent = site.agents.emplace_back(site);
        REQUIRE(site.two.until([&] { return agent.session->knows_upgrades(); }));
        if (denied) EXPECT_EQ(agent.call(), 403);
      }
      AgentConnection excess(site);
      EXPECT_EQ(excess.call(), 503);
      EXPECT_EQ(excess.requests.back().answer.headers.get("x-meshd-reason").value_or(""), "OVERLOADED");
      EXPECT(site.two.until([&] { return excess.observer.closed; }));

      host.allow_all();
      host.publish();
      EXPECT_EQ(site.agents.front().call(), 200);
      EXPECT_EQ(site.agents.back().call(), 200);  // which frees its slot
      site.add_idle(2);
    }
  }
}

TEST_CASE("unused connections from agents do not close a service with a small limit to new ones") {
  LimitedSite site;
  limit_db(site.two.b, 1);
  for (int n = 0; n < 3; ++n) site.agents.emplace_back(site);
  site.add_idle(1);
}

TEST_CASE("a connection from an agent holds one slot of the service until its last request ends") {
  LimitedSite site;
  AgentConnection busy(site);
  AgentConnection other(site);
  SUBCASE("the limit is older than the requests") { limit_db(site.two.b, 1); }
  SUBCASE("the limit is newer") {}
  const net::HttpRecord& first = busy.hold();
  const net::HttpRecord& second = busy.hold();
  limit_db(site.two.b, 1);

  EXPECT_EQ(other.call(), 503);
  EXPECT_EQ(other.requests.back().answer.headers.get("x-meshd-reason").value_or(""), "OVERLOADED");
  net::HttpServer::echo(*site.held[0]);
  EXPECT_EQ(busy.status_of(first), 200);
  EXPECT_EQ(other.call(), 503);
  EXPECT_EQ(site.server.requests.size(), 2U);
  net::HttpServer::echo(*site.held[1]);
  EXPECT_EQ(busy.status_of(second), 200);
  EXPECT_EQ(other.call(), 200);
}

TEST_CASE("an upgraded connection from an agent holds a slot of the service until it closes") {
  LimitedSite site;
  limit_db(site.two.b, 1);
  net::HttpRequest upgrade = net::http_request("GET", "/hold");
  upgrade.upgrade = "chat";
  site.server.on_head = [](net::HttpRecord& request) {
    if (request.request.upgrade.empty()) return;
    request.stream->answer({.status = 101, .headers = {}, .body = {}}, false);
    request.connection = request.stream->take_connection();
  };
  const auto chat = site.ask(std::move(upgrade));
  REQUIRE(site.two.until([&] { return chat->connection.has_value(); }));

  AgentConnection other(site);
  EXPECT_EQ(other.call(), 503);
  chat->connection->stream->reset();
  REQUIRE(site.two.until([&] { return site.two.b.metric("meshd_proxy_closed_total") == 1; }));
  EXPECT_EQ(other.call(), 200);
}

TEST_CASE("a connection from an agent that carries a login holds its slot while idle") {
  LimitedSite site;
  limit_db(site.two.b, 1);
  EXPECT_EQ(site.answer(net::http_request("GET", "/", {{"authorization", "NTLM abcd"}})), "200 GET / ");
  EXPECT_EQ(AgentConnection(site).call(), 503);
}

TEST_CASE("a host near its limit closes the connections from agents that have been idle longest") {
  LimitedSite site({.connections_max = 24});
  AgentConnection busy(site);
  AgentConnection frequent(site);
  EXPECT_EQ(busy.call(), 200);
  const net::HttpRecord& slow = busy.hold();
  for (int n = 0; n < 30; ++n) {
    REQUIRE_EQ(frequent.call(), 200);
    site.add_idle(1);
  }
  EXPECT(site.agents.front().observer.closed);
  EXPECT_FALSE(site.agents.back().observer.closed);
  net::HttpServer::echo(*site.held[0]);
  EXPECT_EQ(busy.status_of(slow), 200);
  EXPECT_EQ(busy.call(), 200);
}

TEST_CASE("a POST that crosses the GOAWAY of an idle connection is served once") {
  LimitedSite site({.connections_max = 24});
  AgentConnection oldest(site);
  EXPECT_EQ(oldest.call(), 200);
  oldest.stream->pause_reading();
  site.add_idle(18);
  REQUIRE(site.two.until([&] { return site.agents.front().observer.closed; }));

  const net::HttpRecord& crossing = oldest.hold();
  oldest.stream->resume_reading();
  net::HttpServer::echo(*site.held[0]);
  EXPECT_EQ(oldest.status_of(crossing), 200);
  EXPECT(site.two.until([&] { return oldest.observer.closed; }));
  EXPECT_EQ(site.held.size(), 1U);
}

}  // namespace mesh::proxy::idle_connections_test
