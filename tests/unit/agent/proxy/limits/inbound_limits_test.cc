// The limits that an instance's host applies, and those of a gateway's entry.
#include "model/routing/inbound_limits.h"

#include "agent/proxy/explain.h"
#include "agent/proxy/http/local_response.h"
#include "model/telemetry/checks.h"
#include "tests/unit/agent/proxy/by_hand.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::inbound_limits_test {

void set_limits(Host& host, const model::InboundLimits& limits) {
  LocalInstances instances = *host.next.instances;
  instances.at("db-1").limits = limits;
  host.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
  host.publish();
}

double rejections(const Host& host) {
  return host.metric("meshd_proxy_inbound_limited_total", {"destination=\"db\""});
}

// The application holds every request.
struct HoldingSite : HttpSite {
  HoldingSite() {
    server.handle = [this](net::HttpRecord& request) { held.push_back(&request); };
  }
  std::unique_ptr<net::HttpRecord> hold() {
    const std::size_t count = held.size();
    auto request = ask(net::http_request("GET", "/"));
    REQUIRE(two.until([&] { return held.size() > count; }));
    return request;
  }
  std::vector<net::HttpRecord*> held;
};

TEST_CASE("inbound limit: local and remote callers share it, and a closed connection frees its slot") {
  TwoHosts two;
  two.b.route_to("db");
  two.b.endpoints_of("db", {two.b.endpoint("db-1")});
  two.b.proof.facts = CallerFacts{.uid = 1000};
  two.b.allow_all();
  set_limits(two.b, {.connections_max = 1});
  const CallingProgram first(two.loop, two.b.mesh_address());
  REQUIRE(two.until([&] { return two.program.calls.size() == 1; }));

  CallingProgram remote(two.loop, two.a.mesh_address());
  EXPECT(two.is_reset(remote));
  EXPECT_EQ(two.a.closed("outbound", "CONNECTION_LIMIT"), 1);
  CallingProgram local(two.loop, two.b.mesh_address());
  EXPECT(two.is_reset(local));
  EXPECT_EQ(two.b.closed("outbound", "CONNECTION_LIMIT"), 1);
  EXPECT_EQ(rejections(two.b), 2);
  EXPECT_EQ(two.program.calls.size(), 1U);

  first.stream->reset();
  REQUIRE(two.until([&] { return two.b.closed("outbound", "RESET_BY_SOURCE") == 1; }));
  const CallingProgram next(two.loop, two.a.mesh_address());
  REQUIRE(two.until([&] { return two.program.calls.size() == 2; }));
}

TEST_CASE("inbound limit: an older connection counts, and another agent is told OVERLOADED") {
  TwoHosts two;
  const CallingProgram first(two.loop, two.a.mesh_address());
  REQUIRE(two.until([&] { return two.program.calls.size() == 1; }));
  two.program.calls[0]->stream->write("ready");
  REQUIRE(two.until([&] { return first.seen.received == "ready"; }));
  set_limits(two.b, {.connections_max = 1});

  ByHand agent(two, two.a.ids.services["web"], db_name());
  agent.stream->write(encode_preface({"db-1", "main", {}, {}}));
  REQUIRE(two.until([&] { return agent.status().ok(); }));
  EXPECT_EQ(agent.status()->reason, static_cast<std::uint32_t>(model::ReasonCode::Overloaded));
  EXPECT_EQ(agent.status()->rule, "max_inbound_connections");
}

TEST_CASE("inbound limit: connections go to another instance, and the full one is not ejected") {
  TwoHosts two;
  set_limits(two.b, {.connections_max = 1});
  const CallingProgram first(two.loop, two.a.mesh_address());
  REQUIRE(two.until([&] { return two.program.calls.size() == 1; }));
  const Program other(two.loop);
  two.b.run_instance("db-2", "db", other.where());
  two.b.publish();
  two.a.endpoints_of("db", {two.b.endpoint("db-1"), two.b.endpoint("db-2")});
  two.a.publish();

  std::vector<std::unique_ptr<CallingProgram>> callers;
  while (callers.size() < 8) {
    callers.push_back(std::make_unique<CallingProgram>(two.loop, two.a.mesh_address()));
    REQUIRE(two.until([&] { return other.calls.size() == callers.size(); }));
  }
  EXPECT_GE(rejections(two.b), 1);
  EXPECT_EQ(two.program.calls.size(), 1U);
  EXPECT_EQ(two.a.metric("meshd_proxy_ejections_total"), 0);
}

TEST_CASE("inbound limit: each request to an HTTP/1.1 application counts, also on one agent connection") {
  HoldingSite site;
  set_limits(site.two.b, {.connections_max = 1});
  site.connect(2);
  const auto first = site.hold();
  const auto second = site.ask(net::http_request("GET", "/"));
  REQUIRE(site.two.until([&] { return second->over(); }));
  EXPECT_EQ(second->answer.status, 503);
  EXPECT_EQ(second->answer.headers.get(kReasonHeader).value_or(""), "CONNECTION_LIMIT");
  EXPECT_EQ(rejections(site.two.b), 1);

  net::HttpServer echo;
  const net::HttpProgram other(site.two.loop, echo);
  site.declare({}, other.where());
  for (int n = 0; n < 8; ++n) EXPECT_EQ(site.answer(net::http_request("POST", "/"), "x"), "200 POST / x");
  EXPECT_GE(rejections(site.two.b), 2);
  EXPECT_EQ(site.two.a.metric("meshd_proxy_ejections_total"), 0);

  site.two.a.endpoints_of("db", {site.two.b.endpoint("db-1")});
  speak_http(site.two.a, "db");
  site.two.a.publish();
  net::HttpServer::echo(*site.held[0]);
  REQUIRE(site.two.until([&] { return first->over(); }));
  EXPECT(site.hold() != nullptr);
}

TEST_CASE("a request to a host at limits.max_connections goes to another host, or gets 503") {
  HttpSite site;
  TwoHosts& two = site.two;
  const ServiceEndpoints limited{.service = "db", .ports = {}, .connections_max = 1};
  two.b.next.endpoints = table_of<EndpointTable>({{"db", std::make_shared<const ServiceEndpoints>(limited)}});
  two.b.publish();
  const ByHand occupant(two, two.a.ids.services["web"], db_name());
  occupant.stream->write(encode_preface({"db-1", "main", {}, {}}));
  REQUIRE(two.until([&] { return !site.program.sessions.empty(); }));

  EXPECT(site.answer(net::http_request("POST", "/"), "x").starts_with("503 OVERLOADED"));
  net::HttpRequest upgrade = net::http_request("GET", "/");
  upgrade.upgrade = "chat";
  EXPECT(site.answer(std::move(upgrade)).starts_with("503 OVERLOADED"));
  EXPECT(site.server.requests.empty());

  Host other(two.loop, two.pool, two.authority, 33);
  other.ids.services["db"] = two.authority.service("db", other.node_id);
  run_http(other, "db-2", site.program.where());
  other.allow_all();
  other.publish();
  run_http(two.b, "db-3", site.program.where());
  two.b.publish();
  const MeshEndpoint full = two.b.endpoint("db-3");  // a new ID, which has not been ejected
  two.a.endpoints_of("db", {full, other.endpoint("db-2")});
  speak_http(two.a, "db");
  two.a.publish();
  site.connect();
  const auto rejected = [&] { return two.b.metric("meshd_proxy_http_failures_total", {"OVERLOADED"}); };
  const double before = rejected();
  for (int n = 0; n < 64 && rejected() == before; ++n)
    EXPECT_EQ(site.answer(net::http_request("POST", "/"), "x"), "200 POST / x");
  EXPECT_GT(rejected(), before);
}

TEST_CASE("inbound limit: the requests of one connection to an HTTP/2 application count once") {
  HoldingSite site;
  Host& host = site.two.b;
  run_http(host, "db-1", site.program.where(), "db", model::Protocol::Http2);
  host.route_to("db");
  host.endpoints_of("db", {host.endpoint("db-1")});
  speak_http(host, "db");
  host.proof.facts = CallerFacts{.uid = 1000};
  host.allow_all();
  set_limits(host, {.connections_max = 1});
  site.connect(2);
  const auto first = site.hold();
  const auto second = site.hold();

  const auto remote_client = std::move(site.caller);
  site.connect(1, host.mesh_address());
  EXPECT_EQ(site.get("/"),
            "503 CONNECTION_LIMIT: db-1 has reached its limit of 1 connections (MaxInboundConnections)\n");
  for (net::HttpRecord* request : site.held) net::HttpServer::echo(*request);
  REQUIRE(site.two.until([&] { return first->over() && second->over(); }));
  site.server.handle = net::HttpServer::echo;
  EXPECT_EQ(site.get("/"), "200 GET / ");
}

TEST_CASE(
    "inbound limit: a released agent sees a rejection that it retries, and a timeout that it does not") {
  const auto reason_sent = [](model::ReasonCode reason) {
    net::HttpResponse response = local_response({reason, {}, {}}, 0);
    adapt_reason_for_agent(reason, response.headers);
    return std::string(response.headers.get(kReasonHeader).value_or(""));
  };
  EXPECT_EQ(reason_sent(model::ReasonCode::ConnectionLimit), "OVERLOADED");
  EXPECT_EQ(reason_sent(model::ReasonCode::MessageTooLarge), "NO_ROUTE");
  EXPECT_EQ(reason_sent(model::ReasonCode::AnswerTimeout), "");
  EXPECT_EQ(reason_sent(model::ReasonCode::ConnectTimeout), "CONNECT_TIMEOUT");
}

TEST_CASE("an instance's request and idle timeouts end a request, which is not sent again") {
  for (const auto& [limits, reason] :
       {std::pair(model::InboundLimits{.request_timeout = milliseconds(50)}, "504 ANSWER_TIMEOUT"),
        std::pair(model::InboundLimits{.idle_timeout = milliseconds(50)}, "504 IDLE_TIMEOUT")}) {
    HoldingSite site;
    set_limits(site.two.b, limits);
    const std::string response = site.answer(net::http_request("POST", "/"), "x");
    CAPTURE(response);
    EXPECT(response.starts_with(reason));
    EXPECT_LE(site.held.size(), 1U);
  }
}

TEST_CASE("an instance's header limit applies to all headers together") {
  HttpSite site;
  set_limits(site.two.b, {.headers_kib_max = 1});
  const std::string value(600, 'v');
  EXPECT_EQ(site.answer(net::http_request("GET", "/", {{"a", value}})), "200 GET / ");
  EXPECT(site.answer(net::http_request("GET", "/", {{"a", value}, {"b", value}})).starts_with("431 "));
}

TEST_CASE("explain reports the limits of a local instance") {
  OneHost one;
  set_limits(one.host, {.connections_max = 3, .request_timeout = seconds(2)});
  std::string text;
  for (const model::Finding& step : explain(one.host.next, {"node/host-21", "db"}).findings)
    if (step.check == "limits") text += step.what;
  EXPECT_EQ(text,
            "from its sidecar: at most 3 connections, then callers try another instance (CONNECTION_LIMIT); "
            "2s request timeout");
}

TEST_CASE("a gateway's limit for a backend applies to all its clients") {
  HoldingSite site;
  auto way = std::make_shared<model::RouteWay>(model::RouteWay{.targets = {{"db"}}, .told = "edge"});
  way->upstream = std::make_shared<const model::UpstreamSettings>(
      model::UpstreamSettings{.name = "db", .limits = model::UpstreamLimits{.max_concurrent_requests = 1}});
  const model::RouteChain::Rule rule{
      nullptr, std::make_shared<const model::ServiceRoute>(), {{model::RouteChain::kDraws, way}}};
  site.two.a.next.chains =
      table_of<ChainTable>({{"db", std::make_shared<const model::RouteChain>(std::vector{rule})}});
  site.two.a.publish();
  const auto first = site.hold();
  const auto first_client = std::move(site.caller);
  site.connect();
  EXPECT_EQ(site.get("/"),
            "503 UPSTREAM_LIMIT: circuit breaker: web already has 1 requests to db, the "
            "MaxConcurrentRequests limit in its gateway entry\n");
}

TEST_CASE("a service's size limit holds for mesh callers and for the clients of an ingress") {
  HttpSite site;
  filter_db(site.two.b, {.max_request_bytes = 4});
  site.connect(2);
  site.expect_size_limit();

  const net::Endpoint at = Program(site.two.loop).where();
  const ServiceBind bind{at, "web", {ServiceName::local("db"), "main"}, std::make_shared<Ingress>()};
  site.two.a.next.binds = std::make_shared<const std::vector<ServiceBind>>(1, bind);
  site.two.a.publish();
  site.connect(2, at);
  site.expect_size_limit();
}

TEST_CASE("an opaque connection cannot bypass a service's size limit") {
  TwoHosts two;
  filter_db(two.b, {.max_request_bytes = 4});
  CallingProgram caller(two.loop, two.a.mesh_address());
  EXPECT(two.is_reset(caller));
  EXPECT(two.program.calls.empty());
}

TEST_CASE("explain applies a service's size limit") {
  OneHost one;
  speak_http(one.host, "db");
  filter_db(one.host, {.max_request_bytes = 4});
  model::ExplainQuestion question{"node/host-21", "db", "POST", "/"};
  question.headers.emplace_back("content-length", "5");
  EXPECT(explain(one.host.next, question).findings.back().what.starts_with("/ gets status 413 "));
}

}  // namespace mesh::proxy::inbound_limits_test
