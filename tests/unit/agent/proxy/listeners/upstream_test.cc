// What a caller's service-defaults say of the services that it calls, and instances that answer and are no good.
#include "agent/proxy/http/call/http_call.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::upstream_test {

void limit(Host& host, const model::UpstreamLimits& limits) {
  model::UpstreamConfig config;
  config.overrides.emplace_back().name = "db";
  config.overrides[0].limits = limits;
  host.next.upstreams = std::make_shared<const UpstreamTable>(UpstreamTable{{"web", std::make_shared<const model::UpstreamConfig>(std::move(config))}});
  host.publish();
}

double limited(const Host& host, std::string_view by) {
  return host.metric("meshd_proxy_upstream_limited_total", {"source=\"web\"", "destination=\"db\"", fmt::format("limit=\"{}\"", by)});
}

TEST_CASE("a request beyond the caller's limit is refused at once, also on a connection that is older than the limit") {
  HttpSite site;
  EXPECT_EQ(site.get("/"), "200 GET / ");
  auto older = std::move(site.caller);
  site.connect();
  std::vector<net::HttpRecord*> held;
  site.server.handle = [&](net::HttpRecord& one) { held.push_back(&one); };
  limit(site.two.a, {.max_connections = {}, .max_pending_requests = {}, .max_concurrent_requests = 1});
  const auto first = site.ask(net::http_request("GET", "/first"));
  REQUIRE(site.two.until([&] { return held.size() == 1; }));
  std::swap(older, site.caller);
  const auto second = site.ask(net::http_request("GET", "/second"));
  REQUIRE(site.two.until([&] { return second->over(); }));
  EXPECT_EQ(second->answer.status, 503);
  EXPECT_EQ(second->answer.headers.get(kReasonHeader).value_or(""), "UPSTREAM_LIMIT");
  EXPECT_EQ(second->body, "UPSTREAM_LIMIT: circuit breaker: web already has 1 requests to db, the MaxConcurrentRequests limit in its service-defaults\n");
  EXPECT_EQ(limited(site.two.a, "MaxConcurrentRequests"), 1);
  net::HttpServer::echo(*held[0]);
  REQUIRE(site.two.until([&] { return first->over(); }));
  site.server.handle = net::HttpServer::echo;
  EXPECT_EQ(site.get("/third"), "200 GET /third ");
}

TEST_CASE("a limit that adapts itself rises while answers take as long as one alone, and falls when they wait for each other") {
  AdaptiveLimit limit;
  MonoTime now = MonoTime{} + hours(1);
  const auto answers = [&](int looks, Duration took) {
    for (int n = 0; n < looks * 100; ++n) limit.answered(took, limit.allowed(), now += milliseconds(1));
    return limit.allowed();
  };
  const std::uint32_t first = answers(2, milliseconds(10));
  const std::uint32_t high = answers(40, milliseconds(10));
  EXPECT_GT(high, 2 * first);
  const std::uint32_t low = answers(40, milliseconds(60));
  EXPECT_LT(low, high / 2);
  EXPECT_GE(low, AdaptiveLimit::kMin);
  EXPECT_GT(answers(40, milliseconds(10)), low);
}

TEST_CASE("a limit that adapts itself is low for a moment only, also when few answers come") {
  AdaptiveLimit limit;
  MonoTime now = MonoTime{} + hours(1);
  const auto answer = [&](Duration after) { limit.answered(milliseconds(10), limit.allowed(), now += after); };
  std::uint32_t before = 0;
  while (limit.allowed() >= before / 2) {  // until it is measured again
    before = limit.allowed();
    answer(milliseconds(1));
  }
  answer(hours(8));
  EXPECT_GE(limit.allowed(), before);
}

TEST_CASE("a caller whose limit adapts itself is refused what is more, with the reason") {
  HttpSite site;
  limit(site.two.a, {.max_connections = {}, .max_pending_requests = {}, .max_concurrent_requests = {}, .adaptive = true});
  site.connect(2);
  site.server.handle = [](net::HttpRecord&) {};
  std::vector<std::unique_ptr<net::HttpRecord>> asked;
  for (std::uint32_t n = 0; n <= AdaptiveLimit::kFirst; ++n) asked.push_back(site.ask(net::http_request("GET", "/")));
  REQUIRE(site.two.until([&] { return asked.back()->over(); }));
  EXPECT_EQ(asked.back()->answer.status, 503);
  EXPECT_EQ(asked.back()->answer.headers.get("x-meshd-reason").value_or(""), "UPSTREAM_LIMIT");
  EXPECT_EQ(site.two.a.metric("meshd_proxy_upstream_limited_total", {"limit=\"Adaptive\""}), 1);
}

TEST_CASE("requests that wait for a connection have a limit of their own") {
  HttpSite site;
  limit(site.two.a, {.max_connections = {}, .max_pending_requests = 1, .max_concurrent_requests = {}});
  site.connect(2);
  const auto first = site.ask(net::http_request("GET", "/first"));
  const auto second = site.ask(net::http_request("GET", "/second"));
  REQUIRE(site.two.until([&] { return first->over() && second->over(); }));
  EXPECT_EQ(first->answer.status, 200);
  EXPECT_EQ(second->answer.status, 503);
  EXPECT_EQ(limited(site.two.a, "MaxPendingRequests"), 1);
  EXPECT_EQ(site.get("/third"), "200 GET /third ");  // by the connection that there is now
}

TEST_CASE("a connection beyond the caller's limit is reset, and the next one is taken when one has ended") {
  TwoHosts two;
  limit(two.a, {.max_connections = 1, .max_pending_requests = {}, .max_concurrent_requests = {}});
  auto first = std::make_unique<CallingProgram>(two.loop, two.a.mesh_address());
  REQUIRE(two.until([&] { return two.program.calls.size() == 1; }));
  CallingProgram second(two.loop, two.a.mesh_address());
  EXPECT(two.is_reset(second));
  EXPECT_EQ(two.a.closed("outbound", "UPSTREAM_LIMIT"), 1);
  EXPECT_EQ(limited(two.a, "MaxConnections"), 1);
  first->stream->reset();
  REQUIRE(two.until([&] { return two.a.closed("outbound", "RESET_BY_SOURCE") == 1; }));
  const CallingProgram third(two.loop, two.a.mesh_address());
  REQUIRE(two.until([&] { return two.program.calls.size() == 2; }));
}

// db-1 answers, db-2 does not serve.
struct Failing : HttpSite {
  explicit Failing(const std::string& retry_after = {}) : other(two.loop, failing) {
    failing.handle = [retry_after](net::HttpRecord& one) {
      net::HttpResponse head;
      head.status = 503;
      if (!retry_after.empty()) head.headers.add("Retry-After", retry_after);
      one.stream->answer(std::move(head), true);
    };
    declare({}, other.where());
  }
  net::HttpServer failing;
  net::HttpProgram other;
};

TEST_CASE("an instance that answers with errors alone is left out, without anything being declared") {
  Failing site;
  for (int n = 0; n < 100; ++n) (void)site.get("/");
  EXPECT_LE(site.failing.requests.size(), 5u);
  EXPECT_EQ(site.server.requests.size() + site.failing.requests.size(), 100u);
}

TEST_CASE("an instance that asks to be left alone gets no requests while another one has room") {
  Failing site("30");
  for (int n = 0; n < 20; ++n) (void)site.get("/");
  EXPECT_EQ(site.failing.requests.size(), 1u);
}

}  // namespace mesh::proxy::upstream_test
