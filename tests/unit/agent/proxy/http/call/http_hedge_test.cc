#include "agent/proxy/http/call/http_hedge.h"

#include "agent/proxy/balancing/answer_times.h"
#include "base/rng.h"
#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::http_hedge_test {

TEST_CASE("the time in which so many in 100 are answered is found by steps") {
  for (const std::uint32_t percentile : {50U, 95U}) {
    AnswerTimes times;
    Rng rng(1);
    const auto add = [&](int count, std::uint64_t ms_max) {
      for (int n = 0; n < count; ++n) times.add(microseconds(static_cast<std::int64_t>(rng.below(ms_max * 1000))), percentile);
    };
    add(AnswerTimes::kKnownAfter - 1, 100);
    EXPECT_FALSE(times.value().has_value());
    for (const std::uint64_t ms_max : {100U, 1000U, 20U}) {
      add(10'000, ms_max);
      const double found = static_cast<double>(times.value()->count()) / 1e6 / static_cast<double>(ms_max) * 100;
      CAPTURE(found);
      EXPECT(std::abs(found - percentile) < 12);
    }
  }
}

// db-1 echoes, db-2 does not answer by itself.
struct Site : HttpSite {
  Site() {
    silent.handle = [](net::HttpRecord&) {};
    EXPECT_EQ(get("/"), "200 GET / ");  // the agents are connected
  }
  void hedge(model::ServiceHttp http = {}) {
    http.hedge.after = milliseconds(100);
    declare(std::move(http), other.where());
  }
  [[nodiscard]] double hedged(std::string_view answered) const {
    return two.a.metric("meshd_proxy_http_hedged_total", {"destination=\"db\"", fmt::format("answered=\"{}\"", answered)});
  }
  net::HttpServer silent;
  net::HttpProgram other{two.loop, silent};
};

TEST_CASE("another instance is asked, too, when an answer takes long, and the one that is not needed is given up") {
  Site site;
  site.hedge();
  while (site.silent.requests.empty()) EXPECT_EQ(site.get("/"), "200 GET / ");
  REQUIRE(site.two.until([&] { return site.silent.requests.front()->reset.has_value(); }));
  EXPECT_GE(site.hedged("second"), 1);
  EXPECT_EQ(site.retries("yes"), 0);

  // The first one may answer first all the same.
  site.server.handle = site.silent.handle;
  const std::size_t before = site.server.requests.size() + site.silent.requests.size();
  const auto slow = site.ask(net::http_request("GET", "/slow"));
  const auto asked = [&] { return site.server.requests.size() + site.silent.requests.size() - before; };
  REQUIRE(site.two.until([&] { return asked() == 1; }));
  net::HttpRecord& first = site.server.requests.back()->request.target == "/slow" ? *site.server.requests.back() : *site.silent.requests.back();
  REQUIRE(site.two.until([&] { return asked() == 2; }));
  net::HttpServer::echo(first);
  REQUIRE(site.two.until([&] { return slow->over(); }));
  EXPECT_EQ(slow->body, "GET /slow ");
  EXPECT_GE(site.hedged("first"), 1);
}

TEST_CASE("while one of two tries is under way the failure of the other one costs nothing; what may do harm is made once") {
  Site site;
  site.hedge();
  site.server.handle = site.silent.handle;
  const auto one = site.ask(net::http_request("GET", "/x"));
  REQUIRE(site.two.until([&] { return site.server.requests.size() == 2 && site.silent.requests.size() == 1; }));
  site.silent.requests.front()->stream.reset();
  net::HttpServer::echo(*site.server.requests.back());
  REQUIRE(site.two.until([&] { return one->over(); }));
  EXPECT_EQ(fmt::format("{} {}", one->answer.status, one->body), "200 GET /x ");

  site.connect(2);
  const auto asked = [&](std::string_view target) {
    std::size_t count = 0;
    for (const net::HttpServer* server : {&site.server, &site.silent})
      for (const auto& record : server->requests) count += record->request.target == target ? 1 : 0;
    return count;
  };
  const auto post = site.ask(net::http_request("POST", "/post"), "x");
  REQUIRE(site.two.until([&] { return asked("/post") == 1; }));
  const auto later = site.ask(net::http_request("GET", "/later"));
  REQUIRE(site.two.until([&] { return asked("/later") == 2; }));
  EXPECT_EQ(asked("/post"), 1u);
}

TEST_CASE("a failure of one try does not reach the client while the other one is under way") {
  for (const std::size_t failing : {0U, 1U}) {
    Site site;
    site.hedge();  // no retries
    site.server.handle = site.silent.handle;
    const std::size_t before = site.server.requests.size();
    const auto one = site.ask(net::http_request("GET", "/x"));
    REQUIRE(site.two.until([&] { return site.server.requests.size() == before + 1 && site.silent.requests.size() == 1; }));
    net::HttpRecord* const tries[] = {site.server.requests.back().get(), site.silent.requests.back().get()};
    net::HttpResponse failure;
    failure.status = 500;
    tries[failing]->stream->answer(std::move(failure), true);
    site.two.loop.run_until([&] { return one->answer.status != 0; }, milliseconds(50));
    EXPECT_EQ(one->answer.status, 0);
    net::HttpServer::echo(*tries[1 - failing]);
    REQUIRE(site.two.until([&] { return one->over(); }));
    EXPECT_EQ(fmt::format("{} {}", one->answer.status, one->body), "200 GET /x ");
  }
}

TEST_CASE("a second try for which our own handshakes have no time blames nobody") {
  HttpSite site({.silence_timeout = milliseconds(100)}, {.threads = 1, .begun_max = 1, .sessions_max = 1});
  // Connects to db-1's agent. On a slow machine, a handshake can exceed that timeout.
  for (int attempt = 0; site.get("/") != "200 GET / "; ++attempt) REQUIRE(attempt < 100);
  const double failures = site.two.a.metric("meshd_proxy_attempt_failures_total");
  net::StreamPair silent(site.two.loop);
  net::TlsClientOptions options;
  options.trust = site.two.a.ids.trust;
  options.server_name = "nobody";
  const net::TlsHandshake occupied(site.two.pool, std::move(silent.a), std::move(options), [](const auto&) {});
  REQUIRE(site.two.until([&] { return site.two.pool.sessions() == 1; }));
  Program frozen(site.two.loop, "127.0.0.35:0");  // accepts and says nothing
  MeshEndpoint elsewhere = site.two.b.endpoint("db-2");
  elsewhere.node_id = model::NodeId("elsewhere");
  elsewhere.mesh = frozen.where().address();
  site.two.a.endpoints_of("db", {site.two.b.endpoint("db-1"), elsewhere});
  speak_http(site.two.a, "db");
  model::ServiceHttp http;
  http.hedge.after = milliseconds(10);
  site.declare(std::move(http));
  site.server.handle = [](net::HttpRecord&) {};
  std::unique_ptr<net::HttpRecord> one;
  std::uint64_t dropped = 0;
  while (site.server.requests.size() == 1) {  // what goes to db-2 first is refused at once
    dropped = site.two.pool.dropped_total();
    one = site.ask(net::http_request("GET", "/x"));
    REQUIRE(site.two.until([&] { return (one->over() && site.caller->free()) || site.server.requests.size() == 2; }));
  }
  REQUIRE(site.two.until([&] { return site.two.pool.dropped_total() > dropped; }));  // the second try
  net::settle(site.two.loop, 5);
  EXPECT_EQ(site.two.a.metric("meshd_proxy_attempt_failures_total"), failures);
  net::HttpServer::echo(*site.server.requests.back());
  REQUIRE(site.two.until([&] { return one->over(); }));
  EXPECT_EQ(one->body, "GET /x ");
}

TEST_CASE("without another instance a request is not hedged, and costs the budget nothing") {
  Site site;
  model::ServiceHttp http;
  http.hedge.after = milliseconds(10);
  site.declare(std::move(http));
  site.server.handle = site.silent.handle;
  const std::size_t before = site.server.requests.size();
  const auto one = site.ask(net::http_request("GET", "/x"));
  REQUIRE(site.two.until([&] { return site.server.requests.size() == before + 1; }));
  site.two.loop.run_until([] { return false; }, milliseconds(50));
  EXPECT_EQ(site.server.requests.size(), before + 1);
  net::HttpServer::echo(*site.server.requests.back());
  REQUIRE(site.two.until([&] { return one->over(); }));
  EXPECT_EQ(one->answer.status, 200);
}

}  // namespace mesh::proxy::http_hedge_test
