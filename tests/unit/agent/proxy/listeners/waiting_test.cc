// A call without another instance waits for a silent host or a full listen queue, as it would directly.
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::waiting_test {

constexpr Duration kShort = milliseconds(50);
const ProxyLimits kImpatient{.dial_time = kShort};

// An HTTP application that accepts no connection until resume().
struct FullQueue {
  FullQueue(net::Loop& loop, net::HttpServer& server) {
    auto made = net::StreamListener::listen(loop, net::any_loopback_port(), {.backlog = 0, .paused = true},
                                            [this, &server](std::unique_ptr<net::Stream> stream) {
                                              sessions.push_back(serve_http(std::move(stream), {}, server));
                                            });
    REQUIRE(made.ok());
    listener = std::move(*made);
    filler.emplace(loop, listener->local());
  }
  std::vector<std::unique_ptr<net::HttpServerSession>> sessions;
  std::unique_ptr<net::StreamListener> listener;
  std::optional<CallingProgram> filler;
};

void outlast_dial_time(net::Loop& loop) {
  loop.run_until([] { return false; }, 4 * kShort);
}

void limit_connect_time(Host& host) {
  LocalInstances instances = *host.next.instances;
  instances.at("db-1").limits.connect_timeout = 2 * kShort;
  host.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
  host.publish();
}

MeshEndpoint frozen_host(const Host& like, const Program& agent) {
  MeshEndpoint endpoint = like.endpoint("db-0");
  endpoint.node_id = model::NodeId("frozen");
  endpoint.mesh = agent.where().address();
  return endpoint;
}

TEST_CASE("TCP connections wait for a full listen queue, also if the other instance refuses") {
  TwoHosts two(kImpatient);
  net::HttpServer server;
  FullQueue remote(two.loop, server);
  FullQueue local(two.loop, server);
  two.b.run_instance("db-1", "db", remote.listener->local());
  two.b.run_instance("db-2", "db", two.program.where());
  two.program.listener.reset();
  two.b.publish();
  two.a.endpoints_of("db", {two.b.endpoint("db-1"), two.b.endpoint("db-2")});
  two.a.publish();
  CallingProgram far(two.loop, two.a.mesh_address());
  far.write("GET /far HTTP/1.1\r\nHost: db\r\n\r\n");
  REQUIRE(two.until([&] { return two.a.metric("meshd_proxy_attempt_failures_total") == 2; }));
  two.a.run_instance("db-3", "db", local.listener->local());
  two.a.endpoints_of("db", {two.a.endpoint("db-3")});
  two.a.allow_all();
  two.a.publish();
  CallingProgram near(two.loop, two.a.mesh_address());
  near.write("GET /near HTTP/1.1\r\nHost: db\r\n\r\n");
  outlast_dial_time(two.loop);
  remote.listener->resume();
  local.listener->resume();
  REQUIRE(two.until(
      [&] { return far.seen.received.ends_with("/far ") && near.seen.received.ends_with("/near "); }));
}

TEST_CASE("HTTP requests of any size wait for the full listen queue of the only instance") {
  for (const std::size_t bytes : {std::size_t{1}, std::size_t{1} << 20}) {
    HttpSite site(kImpatient);
    EXPECT_EQ(site.get("/"), "200 GET / ");
    FullQueue full(site.two.loop, site.server);
    run_http(site.two.b, "db-1", full.listener->local());
    site.two.b.publish();
    const auto call = site.ask(net::http_request("POST", "/"), std::string(bytes, 'x'));
    outlast_dial_time(site.two.loop);
    full.listener->resume();
    REQUIRE(site.two.until([&] { return call->over(); }));
    EXPECT_EQ(call->answer.status, 200);
    REQUIRE_EQ(site.server.requests.size(), 2U);
    EXPECT_EQ(site.server.requests.back()->body.size(), bytes);
    EXPECT_FALSE(site.server.requests.back()->request.headers.get("x-meshd-retries").has_value());
  }
}

TEST_CASE("an HTTP request leaves a full listen queue for another instance") {
  HttpSite site(kImpatient);
  FullQueue full(site.two.loop, site.server);
  site.declare({}, full.listener->local());
  for (int n = 0; n < 4; ++n) EXPECT_EQ(site.answer(net::http_request("POST", "/"), "x"), "200 POST / x");
  EXPECT_EQ(site.two.a.metric("meshd_proxy_attempt_failures_total", {"CONNECT_TIMEOUT"}), 1);
}

// On a slow link, the source may have sent more than it retains while little has arrived.
TEST_CASE("the destination does not return an upload of which only a part has arrived") {
  HttpSite site(kImpatient);
  EXPECT_EQ(site.get("/"), "200 GET / ");
  FullQueue full(site.two.loop, site.server);
  run_http(site.two.b, "db-1", full.listener->local());
  site.two.b.publish();
  net::HttpRecord call;
  call.stream = site.caller->request(net::http_request("POST", "/"), false, call);
  call.stream->send("first ");
  outlast_dial_time(site.two.loop);
  EXPECT_EQ(site.two.a.metric("meshd_proxy_attempt_failures_total"), 0);
  full.listener->resume();
  call.stream->send("second");
  call.stream->end({});
  REQUIRE(site.two.until([&] { return call.over(); }));
  EXPECT_EQ(call.body, "POST / first second");
}

TEST_CASE("an open gRPC stream leaves a full listen queue for another instance") {
  HttpSite site(kImpatient);
  FullQueue full(site.two.loop, site.server);
  site.declare({}, full.listener->local());
  site.connect(2);
  std::array<net::HttpRecord, 4> calls;
  for (net::HttpRecord& call : calls)
    call.stream = site.caller->request(
        net::http_request("POST", "/a.B/C", {{"content-type", "application/grpc"}}), false, call);
  REQUIRE(site.two.until([&] { return site.server.requests.size() == calls.size(); }));
  EXPECT_GE(site.two.a.metric("meshd_proxy_attempt_failures_total", {"CONNECT_TIMEOUT"}), 1);
}

// The source could not replay a stream that outgrew its buffer while the refusal was on its way.
TEST_CASE("the destination does not return an open gRPC stream to the only instance") {
  HttpSite site(kImpatient);
  EXPECT_EQ(site.get("/"), "200 GET / ");
  FullQueue full(site.two.loop, site.server);
  run_http(site.two.b, "db-1", full.listener->local());
  site.two.b.publish();
  site.connect(2);
  net::HttpRecord call;
  call.stream = site.caller->request(
      net::http_request("POST", "/a.B/C", {{"content-type", "application/grpc"}}), false, call);
  outlast_dial_time(site.two.loop);
  EXPECT_EQ(site.two.a.metric("meshd_proxy_attempt_failures_total"), 0);
  full.listener->resume();
  REQUIRE(site.two.until([&] { return site.server.requests.size() == 2; }));
}

TEST_CASE("local_connect_timeout_ms ends the wait for the only instance") {
  HttpSite site(kImpatient);
  FullQueue full(site.two.loop, site.server);
  run_http(site.two.b, "db-1", full.listener->local());
  limit_connect_time(site.two.b);
  EXPECT(site.get("/").starts_with("504 CONNECT_TIMEOUT"));
  site.two.a.endpoints_of("db", {site.two.b.endpoint("db-1")});  // as TCP
  site.two.a.publish();
  CallingProgram caller(site.two.loop, site.two.a.mesh_address());
  EXPECT(site.two.is_reset(caller));
  EXPECT_EQ(site.two.a.metric("meshd_proxy_attempt_failures_total", {"CONNECT_TIMEOUT"}), 2);
}

TEST_CASE("the only instance is tried although gossip reports its host as failed") {
  HttpSite site;
  MeshEndpoint silent = site.two.b.endpoint("db-1");
  silent.healthy = false;
  silent.silent_since = 1;
  site.two.a.endpoints_of("db", {silent});
  site.two.a.publish();
  CallingProgram caller(site.two.loop, site.two.a.mesh_address());
  caller.write("GET /tcp HTTP/1.1\r\nHost: db\r\n\r\n");
  REQUIRE(site.two.until([&] { return caller.seen.received.ends_with("/tcp "); }));
  speak_http(site.two.a, "db");
  site.two.a.publish();
  EXPECT_EQ(site.get("/"), "200 GET / ");
}

TEST_CASE("calls that wait for a silent host move to an instance that appears") {
  HttpSite site({.attempt_time = kShort});
  TwoHosts& two = site.two;
  const Program agent(two.loop, "127.0.0.34:0");  // accepts and says nothing
  two.a.endpoints_of("db", {frozen_host(two.b, agent)});
  two.a.publish();
  CallingProgram caller(two.loop, two.a.mesh_address());
  caller.write("GET /tcp HTTP/1.1\r\nHost: db\r\n\r\n");
  const auto call = site.ask(net::http_request("POST", "/"), "x");
  outlast_dial_time(two.loop);
  EXPECT_FALSE(call->over());
  EXPECT_FALSE(caller.seen.failure.has_value());
  two.a.endpoints_of("db", {frozen_host(two.b, agent), two.b.endpoint("db-1")});
  two.a.publish();
  REQUIRE(two.until([&] { return call->over() && caller.seen.received.ends_with("/tcp "); }));
  EXPECT_EQ(call->body, "POST / x");
}

TEST_CASE("a connection whose client leaves while the host is silent counts as failed without delay") {
  TwoHosts two({.silence_timeout = hours(1), .attempt_time = kShort});
  const Program agent(two.loop, "127.0.0.34:0");
  two.a.endpoints_of("db", {frozen_host(two.b, agent)});
  two.a.publish();
  CallingProgram caller(two.loop, two.a.mesh_address());
  caller.write("x");
  outlast_dial_time(two.loop);
  EXPECT_EQ(two.a.metric("meshd_proxy_calls_total"), 0);
  caller.stream->shutdown_write();
  REQUIRE(two.until([&] { return two.a.metric("meshd_proxy_calls_total", {"failed"}) == 1; }));
  outlast_dial_time(two.loop);
  EXPECT_EQ(two.a.metric("meshd_proxy_calls_total"), 1);
}

TEST_CASE("a route's timeout ends the wait for a silent host, and the reason names the host") {
  HttpSite site({.attempt_time = milliseconds(1)});
  const Program agent(site.two.loop, "127.0.0.34:0");
  site.two.a.endpoints_of("db", {frozen_host(site.two.b, agent)});
  speak_http(site.two.a, "db");
  site.declare({.timeout = 6 * kShort});
  EXPECT(site.get("/").starts_with("504 HOST_TIMEOUT"));
}

TEST_CASE("a fast 404 attracts no requests, and round_robin keeps the shares equal") {
  for (const auto policy : {model::Balancer::Default, model::Balancer::RoundRobin}) {
    HttpSite site;
    net::HttpServer broken;
    broken.handle = [](net::HttpRecord& one) {
      one.stream->answer({.status = 404, .headers = {}, .body = {}}, true);
    };
    const net::HttpProgram program(site.two.loop, broken);
    site.declare({}, program.where());
    auto db = std::make_shared<ServiceEndpoints>(*find_endpoints(site.two.a.next, "db"));
    db->balancer = policy;
    site.two.a.next.endpoints = table_of<EndpointTable>({{"db", db}});
    site.two.a.publish();
    for (int n = 0; n < 100; ++n) site.get("/");
    if (policy == model::Balancer::RoundRobin)
      EXPECT_EQ(broken.requests.size(), 50U);
    else
      EXPECT_LT(broken.requests.size(), 50U);
  }
}

}  // namespace mesh::proxy::waiting_test
