// What configuration entries do to requests and connections on their way.
#include "agent/proxy/http/call/http_call.h"
#include "agent/proxy/login/logins.h"
#include "base/text/base64.h"
#include "base/telemetry/log.h"
#include "model/routing/gateway.h"
#include "tests/unit/net/http2/http2_frames.h"
#include "tests/unit/agent/proxy/auth/token_samples.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::routes_test {

model::ConfigEntry entry(model::ConfigKind kind, std::string name) {
  model::ConfigEntry out;
  out.kind = kind;
  out.name = std::move(name);
  return out;
}

void configure(Host& host, const std::vector<model::ConfigEntry>& entries) {
  model::Catalog catalog;
  for (const model::ConfigEntry& one : entries) REQUIRE(catalog.change({model::kTableConfig, model::config_key(one.kind, one.name), encode(one)}, 1).ok());
  auto chain = model::RouteChain::compile(catalog, "db");
  REQUIRE(chain.ok());
  host.next.chains = std::make_shared<const ChainTable>(ChainTable{{"db", std::move(*chain)}});
  host.publish();
}

// Beside db runs api on host b.
struct TwoServices : HttpSite {
  TwoServices() : other(two.loop, api) {
    two.b.ids.services["api"] = two.authority.service("api", two.b.node_id);
    run_http(two.b, "api-1", other.where(), "api");
    two.a.endpoints_of("api", {two.b.endpoint("api-1")});
    speak_http(two.a, "api");
    two.b.allow_all();
    two.a.publish();
    two.b.publish();
  }
  net::HttpServer api;
  net::HttpProgram other;
};

TEST_CASE("a route leads to another service, under its policy, with another path and other headers") {
  TwoServices site;
  model::ConfigEntry router = entry(model::ConfigKind::ServiceRouter, "db");
  router.routes.resize(1);
  router.routes[0].match.http.path_prefix = "/api/";
  model::RouteDestination& to = router.routes[0].destination;
  to.service = "api";
  to.prefix_rewrite = "/v2/";
  to.request_headers.set["x-route"] = "one";
  to.request_headers.remove = {"cookie"};
  to.response_headers.add["x-by"] = "route";
  configure(site.two.a, {router});
  const auto one = site.ask(net::http_request("GET", "//api/x?a=/api/", {{"Cookie", "secret"}, {"X-Route", "forged"}}));
  REQUIRE(site.two.until([&] { return one->over(); }));
  EXPECT_EQ(one->body, "GET /v2/x?a=/api/ ");
  EXPECT_EQ(one->answer.headers.get("x-by").value_or(""), "route");
  REQUIRE(site.api.requests.size() == 1);
  const net::HttpHeaders& seen = site.api.requests[0]->request.headers;
  EXPECT_EQ(seen.get("x-route").value_or(""), "one");
  EXPECT_EQ(seen.count("x-route"), 1u);
  EXPECT_FALSE(seen.get("cookie").has_value());
  REQUIRE(site.two.until([&] { return site.caller->free(); }));
  EXPECT_EQ(site.get("/other"), "200 GET /other ");
  EXPECT_EQ(site.server.requests.size(), 1u);

  router.routes[0].match.http.path_prefix = "/api";
  to.prefix_rewrite = "/";
  configure(site.two.a, {router});
  EXPECT_EQ(site.get("/api;x"), "200 GET /;x ");
  EXPECT(site.get("/api..;x").starts_with("404 NO_ROUTE"));

  site.two.b.rules({intention("rule-1", "web", "db", model::IntentionAction::Allow)}, model::IntentionAction::Deny);
  site.two.b.publish();
  EXPECT(site.get("/api/x").starts_with("403 DENIED_BY_DEFAULT"));
  EXPECT(site.get("/").starts_with("200 "));
}

TEST_CASE("a route may be for some callers, and give their requests another Host") {
  TwoServices site;
  model::ConfigEntry router = entry(model::ConfigKind::ServiceRouter, "db");
  router.routes.resize(2);
  router.routes[0].match.sources = {"shop", "node/web"};
  router.routes[0].destination.direct_response.status = 418;
  router.routes[1].match.sources = {"shop", "Web"};
  router.routes[1].destination.service = "api";
  router.routes[1].destination.request_headers.set["Host"] = "api.example.com:81";
  EXPECT(config_entry_faults(router).empty());
  configure(site.two.a, {router});
  EXPECT_EQ(site.get("/"), "200 GET / ");
  EXPECT_EQ(site.api.requests.at(0)->request.headers.get("host").value_or(""), "api.example.com:81");
  router.routes[1].match.sources = {"*", "node/"};
  router.routes[1].destination.request_headers = {.remove = {"HOST"}, .set = {{"host", "a/b"}}};
  EXPECT_EQ(config_entry_faults(router).size(), 4u);
}

TEST_CASE("a page calls gRPC services behind its own address by gRPC-Web; pages of other places only if a route answers for them") {
  TwoServices site;
  const net::Endpoint where = site.other.where();
  run_http(site.two.b, "api-1", where, "api", model::Protocol::Grpc);
  site.two.b.publish();
  speak_http(site.two.a, "api", model::Protocol::Grpc);
  site.api.handle = [](net::HttpRecord& one) {
    net::HttpResponse head;
    head.headers.add("Content-Type", "application/grpc");
    one.stream->answer(std::move(head), false);
    one.stream->send(one.body);
    net::HttpHeaders trailers;
    trailers.add("grpc-status", "0");
    one.stream->end(std::move(trailers));
  };
  model::ConfigEntry router = entry(model::ConfigKind::ServiceRouter, "db");
  router.routes.resize(2);
  router.routes[0].match.http.path_prefix = router.routes[1].match.http.path_prefix = "/test.Calls/";
  router.routes[0].match.http.methods = {"OPTIONS"};
  router.routes[0].destination.direct_response.status = 204;
  router.routes[0].destination.response_headers.set["access-control-allow-origin"] = "https://app.example.com";
  router.routes[1].destination.service = "api";
  configure(site.two.a, {router});
  const auto call = site.ask(net::http_request("POST", "/test.Calls/Echo", {{"Content-Type", "application/grpc-web-text"}}), "AAAAAAVoZWxsbw==");
  REQUIRE(site.two.until([&] { return call->over(); }));
  EXPECT_EQ(call->answer.headers.get("content-type").value_or(""), "application/grpc-web-text");
  EXPECT_EQ(call->body, "AAAAAAVoZWxsbw==" + base64_encode(Bytes("\x80\0\0\0\x10grpc-status: 0\r\n", 21)));
  REQUIRE(site.api.requests.size() == 1);
  EXPECT_EQ(site.api.requests[0]->request.headers.get("content-type").value_or(""), "application/grpc");
  EXPECT_EQ(site.api.requests[0]->body, Bytes("\0\0\0\0\5hello", 10));
  EXPECT_EQ(site.two.a.metric("meshd_proxy_grpc_calls_total", {"code=\"0\""}), 1);

  const auto asks = [&](const std::string& path) {
    auto one = site.ask(net::http_request("OPTIONS", path, {{"Origin", "https://app.example.com"}, {"Access-Control-Request-Method", "POST"}}));
    REQUIRE(site.two.until([&] { return one->over() && site.caller->free(); }));
    return std::string(one->answer.headers.get("access-control-allow-origin").value_or("nobody"));
  };
  EXPECT_EQ(asks("/test.Calls/Echo"), "https://app.example.com");
  EXPECT_EQ(asks("/other"), "nobody");
  const auto plain = site.ask(net::http_request("POST", "/other", {{"Content-Type", "application/grpc-web"}}), "as it is");  // db speaks no gRPC
  REQUIRE(site.two.until([&] { return plain->over(); }));
  EXPECT_EQ(plain->body, "POST /other as it is");
}

TEST_CASE("requests are shared out, and who has no healthy instance is stood in for") {
  TwoServices site;
  model::ConfigEntry splitter = entry(model::ConfigKind::ServiceSplitter, "db");
  splitter.splits.resize(2);
  splitter.splits[0].weight = splitter.splits[1].weight = 50;
  splitter.splits[1].service = "api";
  model::ConfigEntry resolver = entry(model::ConfigKind::ServiceResolver, "db");
  resolver.failover["*"].service = "api";
  configure(site.two.a, {splitter, resolver});
  for (int n = 0; n < 200; ++n) EXPECT_EQ(site.get("/"), "200 GET / ");
  EXPECT(site.api.requests.size() > 60);
  EXPECT(site.server.requests.size() > 60);

  site.program.listener.reset();  // its instance cannot be reached: that is known by trying
  for (int n = 0; n < 20; ++n) EXPECT_EQ(site.get("/"), "200 GET / ");
  site.two.a.endpoints_of("db", {});
  speak_http(site.two.a, "db");
  site.two.a.publish();
  for (int n = 0; n < 20; ++n) EXPECT_EQ(site.get("/"), "200 GET / ");
}

TEST_CASE("a service whose hosts are down is stood in for, also when two of them were asked at the same time") {
  TwoServices site;
  Program silent(site.two.loop);
  std::vector<MeshEndpoint> down = {site.two.b.endpoint("db-1"), site.two.b.endpoint("db-2")};
  for (MeshEndpoint& one : down) one.mesh = silent.where().address();
  site.two.a.endpoints_of("db", down);
  speak_http(site.two.a, "db");
  model::ServiceHttp http;
  http.hedge.after = milliseconds(10);
  site.declare(std::move(http));
  model::ConfigEntry resolver = entry(model::ConfigKind::ServiceResolver, "db");
  resolver.failover["*"].service = "api";
  configure(site.two.a, {resolver});
  const auto one = site.ask(net::http_request("GET", "/"));
  REQUIRE(site.two.until([&] { return !silent.calls.empty(); }));
  site.two.loop.run_until([] { return false; }, milliseconds(50));  // both are asked
  silent.listener.reset();
  silent.calls.clear();
  REQUIRE(site.two.until([&] { return one->over(); }));
  EXPECT_EQ(one->body, "GET / ");
  EXPECT_EQ(site.api.requests.size(), 1u);
}

TEST_CASE("a client sticks to its instance and to its share by a header, an address or a cookie, which it gets if it has none") {
  const auto number = [](const char* field, const char* name, std::vector<std::pair<std::string, std::string>> headers, std::string_view query = {}) {
    model::HashPolicy policy;
    policy.field = field;
    policy.field_value = name;
    Rng rng(1);
    return sticky({policy}, {"GET", "/", headers, query}, "10.0.0.1", rng).number;
  };
  const auto ann = number("header", "X-User", {{"x-user", "ann"}});
  EXPECT(ann.has_value());
  EXPECT_NE(ann, number("header", "x-user", {{"x-user", "bob"}}));
  EXPECT_EQ(ann, number("cookie", "user", {{"cookie", "other=1"}, {"cookie", "x=2; user=ann"}}));
  EXPECT_EQ(ann, number("query_parameter", "user", {}, "a=b&user=ann"));
  EXPECT_FALSE(number("header", "x-user", {}).has_value());

  TwoServices site;
  model::ConfigEntry splitter = entry(model::ConfigKind::ServiceSplitter, "db");
  splitter.splits.resize(2);
  splitter.splits[0].weight = splitter.splits[1].weight = 50;
  splitter.splits[1].service = "api";
  model::ConfigEntry resolver = entry(model::ConfigKind::ServiceResolver, "db");
  resolver.load_balancer.policy = model::Balancer::Maglev;
  resolver.load_balancer.hash_policies.resize(1);
  model::HashPolicy& policy = resolver.load_balancer.hash_policies[0];
  policy.field = "cookie";
  policy.field_value = "seat";
  policy.cookie_config.ttl = hours(1);
  policy.cookie_config.path = "/";
  configure(site.two.a, {splitter, resolver});
  for (int user = 0; user < 8; ++user) {
    const auto first = site.ask(net::http_request("GET", "/"));
    REQUIRE(site.two.until([&] { return first->over(); }));
    const std::string cookie(first->answer.headers.get("set-cookie").value_or(""));
    EXPECT(cookie.ends_with("; HttpOnly; Path=/; Max-Age=3600"));
    const std::size_t at_db = site.server.requests.size(), at_api = site.api.requests.size();
    for (int n = 0; n < 6; ++n) {
      REQUIRE(site.two.until([&] { return site.caller->free(); }));
      EXPECT_EQ(site.answer(net::http_request("GET", "/", {{"Cookie", cookie.substr(0, cookie.find(';'))}})), "200 GET / ");
    }
    EXPECT((site.server.requests.size() == at_db || site.api.requests.size() == at_api));
    REQUIRE(site.two.until([&] { return site.caller->free(); }));
  }
}

TEST_CASE("an api-gateway's rule selects a split by its backend's hash policies") {
  TwoServices site;
  model::ConfigEntry splitter = entry(model::ConfigKind::ServiceSplitter, "db"), resolver = entry(model::ConfigKind::ServiceResolver, "db");
  splitter.splits = {{.weight = 50}, {.weight = 50, .service = "api"}};
  resolver.load_balancer.policy = model::Balancer::Maglev;
  resolver.load_balancer.hash_policies = {{.field = "header", .field_value = "x-user"}};
  model::ConfigEntry gateway = entry(model::ConfigKind::ApiGateway, "edge"), route = entry(model::ConfigKind::HttpRoute, "all");
  gateway.listeners = {{.name = "plain", .port = 80, .protocol = model::Protocol::Http}};
  route.parents = {{.name = "edge"}};
  route.rules.emplace_back().services = {{.name = "db"}};
  model::Catalog catalog;
  for (const model::ConfigEntry& one : {splitter, resolver, gateway, route})
    REQUIRE(catalog.change({model::kTableConfig, model::config_key(one.kind, one.name), encode(one)}, 1).ok());
  site.two.a.next.chains = std::make_shared<const ChainTable>(ChainTable{{"db", model::gateway_ports(catalog, "edge").at(0).chain}});
  site.two.a.publish();
  for (int user = 0; user < 12; ++user) {
    const std::size_t at_db = site.server.requests.size(), at_api = site.api.requests.size();
    for (int n = 0; n < 4; ++n) {
      REQUIRE(site.two.until([&] { return site.caller->free(); }));
      EXPECT_EQ(site.answer(net::http_request("GET", "/", {{"X-User", std::to_string(user)}})), "200 GET / ");
    }
    EXPECT((site.server.requests.size() == at_db || site.api.requests.size() == at_api));
  }
  EXPECT_FALSE((site.server.requests.empty() || site.api.requests.empty()));
}

TEST_CASE("a route's own time and retries are in force, and another datacenter is told of") {
  TwoServices site;
  model::ConfigEntry router = entry(model::ConfigKind::ServiceRouter, "db");
  router.routes.resize(1);
  router.routes[0].destination.num_retries = 1;
  model::ConfigEntry resolver = entry(model::ConfigKind::ServiceResolver, "db");
  configure(site.two.a, {router, resolver});
  int failures = 1;
  site.server.handle = [&](net::HttpRecord& one) {
    if (failures-- <= 0) return net::HttpServer::echo(one);
    net::HttpResponse head;
    head.status = 503;
    one.stream->answer(std::move(head), true);
  };
  EXPECT_EQ(site.get("/"), "200 GET / ");
  resolver.failover["*"].service = "api";  // for who cannot be reached, not for who answers with a failure
  configure(site.two.a, {router, resolver});
  failures = 2;
  EXPECT_EQ(site.get("//x"), "503 ");
  EXPECT_EQ(site.get("//x"), "200 GET //x ");
  EXPECT(site.api.requests.empty());
  resolver = entry(model::ConfigKind::ServiceResolver, "db");
  configure(site.two.a, {resolver});
  EXPECT_EQ(site.get("//x"), "200 GET //x ");  // nobody has compared the path
  resolver.redirect.datacenter = "dc2";
  configure(site.two.a, {resolver});
  EXPECT_EQ(site.get("/"), "503 NO_HEALTHY_INSTANCE: peer/dc2/db: no such peer\n");
}

struct Lines final : LogSink {
  Lines() : before(set_log_sink(this)) { set_log_events_ppm(1); }
  ~Lines() override {
    set_log_events_ppm(0);
    set_log_sink(before);
  }
  void write(LogLevel, std::string_view line) override { all.emplace_back(line); }
  [[nodiscard]] bool hold(std::string_view a, std::string_view b) const {
    return std::any_of(all.begin(), all.end(), [&](const std::string& line) { return line.find(a) != line.npos && line.find(b) != line.npos; });
  }
  std::vector<std::string> all;
  LogSink* const before;  // it is the sink once this is set
};

TEST_CASE("a route fails and delays on purpose as many requests as it says, and everybody is told") {
  TwoServices site;
  model::ConfigEntry router = entry(model::ConfigKind::ServiceRouter, "db");
  router.routes.resize(3);
  router.routes[0].match.http.path_prefix = "/half";
  router.routes[0].destination.fault.abort = model::FaultAbort{.http_status = 500, .grpc_status = 0, .percentage = 50};
  router.routes[1].match.http.path_prefix = "/s/m";
  router.routes[1].destination.fault.abort.emplace();
  router.routes[2].match.http.path_prefix = "/slow";
  router.routes[2].destination.fault.delay = model::FaultDelay{.fixed_delay = milliseconds(60), .percentage = {}};
  configure(site.two.a, {router});
  const Lines lines;
  int failed = 0;
  for (int n = 0; n < 100; ++n) failed += site.get("/half") == "500 FAULT_INJECTED: route 1 of db injected this fault\n" ? 1 : 0;
  EXPECT(failed > 20);
  EXPECT_EQ(site.server.requests.size() + static_cast<std::size_t>(failed), 100u);
  EXPECT_EQ(site.two.a.metric("meshd_proxy_http_faults_injected_total", {"source=\"web\"", "destination=\"db\"", "kind=\"abort\""}), failed);
  EXPECT_EQ(site.two.a.metric("meshd_proxy_attempt_failures_total"), 0);
  EXPECT(lines.hold("reason=FAULT_INJECTED", "fault=\"abort 500\""));

  const auto call = site.ask(net::http_request("POST", "/s/m", {{"Content-Type", "application/grpc"}}), "x");
  REQUIRE(site.two.until([&] { return call->over(); }));
  EXPECT_EQ(call->answer.headers.get("grpc-status").value_or(""), "14");
  site.connect();  // HTTP/1.1 ends with a body that nobody wants

  const MonoTime began = mono_now();
  EXPECT_EQ(site.answer(net::http_request("POST", "/slow"), "body"), "200 POST /slow body");
  EXPECT(mono_now() - began >= milliseconds(60));
  EXPECT(lines.hold("status=200", "fault=\"delay 60ms\""));
  router.routes[2].destination.fault.delay->fixed_delay = hours(1);
  configure(site.two.a, {router});
  site.declare({.timeout = milliseconds(50)});
  EXPECT(site.get("/slow").starts_with("504 ANSWER_TIMEOUT"));
  site.connect(2);
  const auto large = site.ask(net::http_request("POST", "/slow"), std::string(300'000, 'x'));
  REQUIRE(site.two.until([&] { return large->over(); }));
  EXPECT_EQ(large->answer.status, 504);
}

TEST_CASE("an answer comes as slowly as its route says, and the program has to wait") {
  TwoServices site;
  model::ConfigEntry router = entry(model::ConfigKind::ServiceRouter, "db");
  router.routes.resize(2);
  router.routes[0].match.http.path_prefix = "/slow";
  router.routes[0].destination.fault.response_rate_limit = model::FaultRate{.bytes_per_second = 100'000, .percentage = {}};
  router.routes[1].match.http.path_prefix = "/endless";
  router.routes[1].destination.fault.response_rate_limit = model::FaultRate{.bytes_per_second = 1'000, .percentage = {}};
  configure(site.two.a, {router});
  const Lines lines;
  const std::string body(20'000, 'x');
  const MonoTime began = mono_now();
  EXPECT(site.answer(net::http_request("POST", "/slow"), body) == "200 POST /slow " + body);
  EXPECT(mono_now() - began >= milliseconds(200));
  EXPECT(lines.hold("status=200", "fault=\"100000 B/s\""));
  EXPECT_EQ(site.two.a.metric("meshd_proxy_http_faults_injected_total", {"kind=\"rate\""}), 1);

  site.server.handle = [](net::HttpRecord& one) { one.stream->answer({}, false); };
  const auto endless = site.ask(net::http_request("GET", "/endless"));
  REQUIRE(site.two.until([&] { return endless->answer.status == 200; }));
  net::HttpRecord& program = *site.server.requests.back();
  constexpr int kPieces = 400;
  int sent = 0;
  for (int before = -1; before != program.writable; net::settle(site.two.loop, 50)) {
    before = program.writable;
    while (sent < kPieces && ++sent != 0 && program.stream->send(Bytes(64 * 1024, 'x'))) {
    }
  }
  EXPECT_LT(sent, kPieces);
  EXPECT_LT(endless->body.size(), 10'000u);
}

TEST_CASE("a mirror gets the request with its body, and is no matter to who asked: slow, forbidden or gone") {
  TwoServices site;
  model::ConfigEntry router = entry(model::ConfigKind::ServiceRouter, "db");
  router.routes.resize(1);
  router.routes[0].match.http.path_prefix = "/a";
  router.routes[0].destination.prefix_rewrite = "/b";
  router.routes[0].destination.request_mirror.service = "api";
  configure(site.two.a, {router});
  const auto mirrored = [&](std::string_view answered) {
    return site.two.a.metric("meshd_proxy_http_mirrored_total", {"destination=\"api\"", fmt::format("answered=\"{}\"", answered)});
  };
  EXPECT_EQ(site.answer(net::http_request("POST", "/a?x=1", {{"X-Meshd-Mirror-Of", "forged"}}), "body"), "200 POST /b?x=1 body");
  site.caller.reset();  // the mirror goes on
  REQUIRE(site.two.until([&] { return mirrored("yes") == 1; }));
  REQUIRE(site.api.requests.size() == 1);
  const net::HttpRecord& copy = *site.api.requests[0];
  EXPECT_EQ(copy.request.target, "/b?x=1");
  EXPECT_EQ(copy.body, "body");
  EXPECT_EQ(copy.request.headers.get("x-meshd-mirror-of").value_or(""), "db");
  EXPECT_FALSE(site.server.requests[0]->request.headers.get("x-meshd-mirror-of").has_value());

  site.connect();
  site.api.on_head = [](net::HttpRecord& one) { one.consuming = false; };
  const std::string large(24'000'000, 'x');  // more than the largest receive window and the sockets can hold
  const auto upload = site.ask(net::http_request("POST", "/a"), large);
  REQUIRE(site.two.loop.run_until([&] { return upload->over(); }, minutes(2)));  // emulated AES is slow
  EXPECT(upload->body == "POST /b " + large);
  REQUIRE(site.two.until([&] { return site.caller->free(); }));
  REQUIRE(site.two.until([&] { return mirrored("no") == 1; }));
  site.api.on_head = nullptr;

  site.two.b.rules({intention("rule-1", "web", "db", model::IntentionAction::Allow)}, model::IntentionAction::Deny);
  site.two.b.publish();
  const std::size_t before = site.api.requests.size();
  EXPECT_EQ(site.get("/a"), "200 GET /b ");
  REQUIRE(site.two.until([&] { return mirrored("no") == 2; }));
  EXPECT_EQ(site.api.requests.size(), before);

  site.two.a.endpoints_of("api", {});
  speak_http(site.two.a, "api");
  site.two.a.publish();
  EXPECT_EQ(site.get("/a"), "200 GET /b ");
  REQUIRE(site.two.until([&] { return mirrored("no") == 3; }));
  router.routes[0].destination.request_mirror.percentage = 0;
  configure(site.two.a, {router});
  EXPECT_EQ(site.get("/a"), "200 GET /b ");
  EXPECT_EQ(mirrored("no") + mirrored("yes"), 4);
}

TEST_CASE("a request that its client breaks off is broken off for the mirror, too") {
  TwoServices site;
  model::ConfigEntry router = entry(model::ConfigKind::ServiceRouter, "db");
  router.routes.resize(1);
  router.routes[0].destination.request_mirror.service = "api";
  configure(site.two.a, {router});
  net::HttpRecord half;
  half.stream = site.caller->request(net::http_request("POST", "/"), false, half);
  half.stream->send("half");
  REQUIRE(site.two.until([&] { return site.api.requests.size() == 1 && site.api.requests[0]->body == "half"; }));
  half.stream.reset();
  REQUIRE(site.two.until([&] { return site.api.requests[0]->reset.has_value(); }));
  EXPECT_EQ(site.two.a.metric("meshd_proxy_http_mirrored_total", {"answered=\"no\""}), 1);
  site.connect();
  const auto running = site.ask(net::http_request("POST", "/"), "body");  // the proxy ends with a mirror under way
  REQUIRE(site.two.until([&] { return site.api.requests.size() == 2; }));
}

TEST_CASE("a route answers by itself, with another place or a text") {
  TwoServices site;
  model::ConfigEntry router = entry(model::ConfigKind::ServiceRouter, "db");
  const auto route = [&](std::string prefix) -> model::RouteDestination& {
    router.routes.emplace_back().match.http.path_prefix = std::move(prefix);
    return router.routes.back().destination;
  };
  route("/old/").request_redirect = {.status_code = 301, .scheme = {}, .host = {}, .path = {}, .prefix_rewrite = "/new/"};
  route("/secure").request_redirect.scheme = "https";
  route("/away").request_redirect = {.status_code = 0, .scheme = {}, .host = "example.com:8443", .path = "/x", .prefix_rewrite = {}};
  model::RouteDestination& text = route("/robots.txt");
  text.direct_response = {.status = 200, .body = "{}"};
  text.response_headers.set["content-type"] = "application/json";
  route("/gone").direct_response.status = 204;
  route("").request_redirect.scheme = "https";
  configure(site.two.a, {router});
  const auto sent_to = [&](const std::string& target, std::string host = "db.mesh:80") {
    net::HttpRequest head = net::http_request("GET", target);
    head.headers.set("host", std::move(host));
    const auto one = site.ask(std::move(head));
    REQUIRE(site.two.until([&] { return one->over(); }));
    REQUIRE(site.two.until([&] { return site.caller->free(); }));
    return fmt::format("{} {}", one->answer.status, one->answer.headers.get("location").value_or("nowhere"));
  };
  EXPECT_EQ(sent_to("/old//a/../b?q=1"), "301 /new/b?q=1");
  EXPECT_EQ(sent_to("//evil.example/old"), "302 https://db.mesh//evil.example/old");
  EXPECT_EQ(sent_to("//evil.example/old/%2f"), "400 nowhere");
  EXPECT_EQ(sent_to("/old/a%2Fb"), "301 /new/a%2Fb");
  EXPECT_EQ(sent_to("/secure?q=1"), "302 https://db.mesh/secure?q=1");
  EXPECT_EQ(sent_to("/secure", "[::1]:80"), "302 https://[::1]/secure");
  EXPECT_EQ(sent_to("/away?q=1"), "302 //example.com:8443/x?q=1");
  const auto one = site.ask(net::http_request("GET", "/robots.txt"));
  REQUIRE(site.two.until([&] { return one->over(); }));
  EXPECT_EQ(one->body, "{}");
  EXPECT_EQ(one->answer.headers.get("content-type").value_or(""), "application/json");
  EXPECT_FALSE(one->answer.headers.get(kReasonHeader).has_value());
  REQUIRE(site.two.until([&] { return site.caller->free(); }));
  EXPECT_EQ(site.get("/gone"), "204 ");
  EXPECT(site.server.requests.empty());
}

TEST_CASE("what became of requests is counted for a canary that runs, and for no other") {
  TwoServices site;
  model::ConfigEntry splitter = entry(model::ConfigKind::ServiceSplitter, "db");
  splitter.splits.resize(2);
  splitter.splits[0].weight = splitter.splits[1].weight = 50;
  splitter.splits[1].service = "api";
  splitter.canary.emplace().service = "api";
  configure(site.two.a, {splitter});
  for (int n = 0; n < 10; ++n) site.get("/");
  EXPECT(site.two.a.proxy->take_canary_report().counts.empty());

  splitter.canary_status.emplace().weight = 50;
  configure(site.two.a, {splitter});
  const std::size_t before = site.api.requests.size();
  int calls = 0;
  site.api.handle = [&](net::HttpRecord& one) {  // a failure, then what gRPC calls one, then what it blames on the caller
    const char* const grpc[] = {"", "13", "5"};
    net::HttpResponse head;
    head.status = calls == 0 ? 500 : 200;
    if (calls != 0) head.headers.add("grpc-status", grpc[calls]);
    calls = (calls + 1) % 3;
    one.stream->answer(std::move(head), true);
  };
  while (site.api.requests.size() < before + 9) site.get("/");
  site.two.b.rules({intention("rule-1", "web", "db", model::IntentionAction::Allow)}, model::IntentionAction::Deny);
  site.two.b.publish();
  while (!site.get("/").starts_with("403")) {}  // no fault of the canary's
  const model::CanaryReport report = site.two.a.proxy->take_canary_report();
  REQUIRE_EQ(report.counts.size(), 1u);
  const model::CanaryCounts& counts = report.counts[0];
  EXPECT_EQ(counts.service, "db");
  EXPECT_EQ(counts.canary.responses, 3u);
  EXPECT_EQ(counts.canary.client_errors, 3u);
  EXPECT_EQ(counts.others.client_errors, 0u);
  EXPECT_EQ(counts.index, splitter.modify_index);
  EXPECT_EQ(counts.canary.requests, 9u);
  EXPECT_EQ(counts.canary.failed, 6u);
  EXPECT(counts.others.requests > 0);
  EXPECT_EQ(counts.others.failed, 0u);
  EXPECT(site.two.a.proxy->take_canary_report().counts.empty());

  site.two.a.endpoints_of("api", {});  // nobody to ask is a failure, too
  speak_http(site.two.a, "api");
  site.two.a.publish();
  while (!site.get("/").starts_with("503")) {}
  EXPECT_EQ(site.two.a.proxy->take_canary_report().counts[0].canary.failed, 1u);
}

TEST_CASE("a connection that is no HTTP goes where the resolver says, under that service's policy") {
  TwoHosts two;
  Program backup(two.loop);
  two.b.ids.services["old-db"] = two.authority.service("old-db", two.b.node_id);
  two.b.run_instance("old-1", "old-db", backup.listener->local());
  two.a.endpoints_of("old-db", {two.b.endpoint("old-1")});
  two.b.allow_all();
  two.b.publish();
  model::ConfigEntry resolver = entry(model::ConfigKind::ServiceResolver, "db");
  resolver.redirect.service = "old-db";
  configure(two.a, {resolver});
  CallingProgram caller(two.loop, two.a.mesh_address());
  caller.write("hello");
  REQUIRE(two.until([&] { return backup.received() == "hello"; }));
  EXPECT(two.program.calls.empty());
  two.b.rules({intention("rule-1", "web", "db", model::IntentionAction::Allow)}, model::IntentionAction::Deny);
  two.b.publish();
  EXPECT(two.is_reset(caller));
}

TEST_CASE("no way of writing a path or a header gets past a route; an encoded slash passes where it makes no difference") {
  HttpSite site;
  model::ConfigEntry router = entry(model::ConfigKind::ServiceRouter, "db");
  router.routes.resize(3);
  router.routes[0].match.http.path_prefix = "/admin/";
  router.routes[0].destination.direct_response = {403, "no"};
  router.routes[1].match.http.path_prefix = "/old/";
  router.routes[1].destination.prefix_rewrite = "/new/";
  router.routes[2].match.http.path_prefix = "/";
  router.routes[2].destination.request_headers.remove = {"x-admin"};
  configure(site.two.a, {router});
  for (const char* path : {"/admin/s", "/admin;x/s", "/admin/s%2f", "/admin/;"}) EXPECT_EQ(site.get(path), "403 no");
  for (const char* path : {"/admin%2fs", "/x/..%2fadmin/s", "/%61dmin/s%2f", "/old/..%2fa"}) EXPECT_EQ(site.get(path).substr(0, 13), "400 NO_ROUTE:");
  EXPECT(site.server.requests.empty());
  EXPECT_EQ(site.get("/old;x/a"), "200 GET /new/a ");
  EXPECT_EQ(site.get("/old/a%2fb"), "200 GET /new/a%2fb ");
  EXPECT_EQ(site.answer(net::http_request("GET", "/projects/a%2Fb", {{"X_Admin", "1"}, {"x.admin", "1"}})), "200 GET /projects/a%2Fb ");
  for (const auto& field : site.server.requests.back()->request.headers.fields()) EXPECT_FALSE(field.first.ends_with("dmin"));
}

TEST_CASE("what is read together with the piece that ends a delayed request does not begin it again") {
  using namespace net::http2_frames;
  HttpSite site;
  site.declare({.max_message_bytes = 100'000});
  model::ConfigEntry router = entry(model::ConfigKind::ServiceRouter, "db");
  router.routes.resize(1);
  router.routes[0].destination.fault.delay = model::FaultDelay{.fixed_delay = milliseconds(1), .percentage = {}};
  configure(site.two.a, {router});
  std::unique_ptr<net::Stream> client;
  net::StreamConnect attempt(site.two.loop, site.two.a.mesh_address(), {.deadline = site.two.loop.now() + net::kTestPatience}, [&](auto result) { client = std::move(*result); });
  REQUIRE(site.two.until([&] { return client != nullptr; }));
  const Bytes head = literal(":method", "POST") + literal(":scheme", "http") + literal(":path", "/s/m") + literal(":authority", "x") + literal("content-type", "application/grpc");
  client->write(kPreface + frame(kSettings, 0, 0, ""));
  net::RecordingObserver heard;
  client->set_observer(&heard);
  client->resume_reading();
  REQUIRE(site.two.until([&] { return !heard.received.empty(); }));
  client->write(frame(kSettings, kAck, 0, "") + frame(kHeaders, kEndHeaders, 1, head) + frame(kData, 0, 1, '\0' + number(60'000) + Bytes(60'000, 'x')));
  REQUIRE(site.two.until([&] { return site.two.a.metric("meshd_proxy_sent_bytes_total") > 60'000; }));
  client->write(frame(kData, 0, 1, '\0' + number(200'000)) + frame(kData, 0, 1, Bytes(10'000, 'x')));
  REQUIRE(site.two.until([&] { return site.two.a.metric("meshd_proxy_http_failures_total", {"MESSAGE_TOO_LARGE"}) == 1; }));
  EXPECT_EQ(site.two.a.metric("meshd_proxy_http_requests_total"), 1);

  // The oversized message, more data and the end of the stream all arrive during the delay.
  client->write(frame(kHeaders, kEndHeaders, 3, head) + frame(kData, 0, 3, '\0' + number(200'000)) + frame(kData, kEnd, 3, "x"));
  REQUIRE(site.two.until([&] { return site.two.a.metric("meshd_proxy_http_failures_total", {"MESSAGE_TOO_LARGE"}) == 2; }));
  EXPECT_EQ(site.two.a.metric("meshd_proxy_http_requests_total"), 2);
}

TEST_CASE("a route with a login forwards nothing until the gateway has loaded the provider, its secrets and its settings") {
  HttpSite site;
  Host& a = site.two.a;
  const net::Endpoint at = Program(site.two.loop).where();
  a.next.binds = std::make_shared<const std::vector<ServiceBind>>(std::vector<ServiceBind>{{at, "web", Route{"db", "main"}, std::make_shared<const Ingress>()}});
  model::ConfigEntry router = entry(model::ConfigKind::ServiceRouter, "db");
  router.routes.emplace_back().destination.login = model::RouteLogin{.provider = "corp"};
  configure(a, {router});
  const auto fails_with = [&](std::string_view reason) {
    a.publish();
    site.connect(1, at);
    const auto one = site.ask(net::http_request("GET", "/"));
    REQUIRE(site.two.until([&] { return one->over(); }));
    return one->answer.status == 503 && one->body.find(reason) != std::string::npos;
  };
  EXPECT(fails_with("there is no jwt-provider corp"));

  model::ConfigEntry provider = entry(model::ConfigKind::JwtProvider, "corp");
  provider.issuer = "https://id.test";
  provider.oidc = model::OidcClient{.client_id = "shop"};
  auto providers = *a.next.tokens;
  providers.by_name["corp"] = make_token_provider(std::make_shared<const model::ConfigEntry>(provider), tokens::key_set(), nullptr, nullptr).value();
  a.next.tokens = std::make_shared<decltype(providers)>(providers);
  EXPECT(fails_with("has not received the secrets"));

  Logins logins;
  logins.secrets["corp"] = std::make_shared<const model::OidcSecrets>(model::OidcSecrets{"https://id.test", "shop", "secret", Bytes(32, 'k')});
  a.next.logins = std::make_shared<const Logins>(logins);
  EXPECT(fails_with("has not loaded its login settings"));
  EXPECT(site.server.requests.empty());
}

}  // namespace mesh::proxy::routes_test
