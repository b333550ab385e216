#include "agent/proxy/limits/request_rates.h"

#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::request_rates_test {

struct Caller {
  std::string name;
  int per_second;  // requests that it makes, evenly
};

// Requests that pass within ten seconds, after five in which callers get used to it.
std::vector<int> passed(RateBucket& bucket, const RequestRate& rate, const std::vector<Caller>& callers) {
  std::vector<int> out(callers.size());
  const MonoTime start = MonoTime{} + hours(1);
  for (int ms = 0; ms < 15'000; ++ms)
    for (std::size_t i = 0; i < callers.size(); ++i)
      for (int n = ms * callers[i].per_second / 1000; n < (ms + 1) * callers[i].per_second / 1000; ++n)
        if (!bucket.take(callers[i].name, rate, start + milliseconds(ms)) && ms >= 5'000) ++out[i];
  return out;
}

TEST_CASE("a rate is shared fairly: who asks for less than its part gets all, the others what is left") {
  const struct {
    RequestRate rate;
    std::vector<Caller> callers;
    std::vector<int> passed;
  } rows[] = {
      {{10, 10}, {{"a", 8}}, {80}},
      {{10, 10}, {{"a", 1000}}, {100}},
      {{10, 20}, {{"a", 1000}, {"b", 4}}, {60, 40}},
      {{100, 100}, {{"a", 5000}, {"b", 1}, {"c", 30}}, {690, 10, 300}},
      {{100, 100}, {{"a", 1000}, {"b", 1000}}, {500, 500}},
      {{1000, 1000}, {{"a", 5000}, {"b", 2000}, {"c", 100}}, {4500, 4500, 1000}},
  };
  for (const auto& row : rows) {
    RateBucket bucket;
    const std::vector<int> got = passed(bucket, row.rate, row.callers);
    for (std::size_t i = 0; i < got.size(); ++i) {
      CAPTURE(row.rate.per_second);
      CAPTURE(row.callers[i].name);
      CAPTURE(got[i]);
      EXPECT(std::abs(got[i] - row.passed[i]) <= 2 + row.passed[i] / 20);
    }
  }
}

int at_once(RateBucket& bucket, const std::string& caller, const RequestRate& rate, MonoTime now) {
  int count = 0;
  while (!bucket.take(caller, rate, now)) ++count;
  return count;
}

TEST_CASE("at once a caller has the burst, others find a reserve; a new rate holds at once and forgets nobody") {
  RateBucket bucket;
  const MonoTime now = MonoTime{} + hours(1);
  EXPECT_EQ(at_once(bucket, "a", {10, 20}, now), 20);
  EXPECT(bucket.take("a", {10, 20}, now) == milliseconds(100));
  EXPECT_FALSE(bucket.take("b", {10, 20}, now).has_value());
  EXPECT(bucket.take("a", {10, 20}, now) == milliseconds(200));  // its next part comes later
  EXPECT_FALSE(bucket.idle(now + seconds(2)));
  EXPECT(bucket.idle(now + seconds(3)));

  EXPECT_EQ(at_once(bucket, "a", {10, 40}, now), 19);  // what a higher one gives beside
  EXPECT_EQ(at_once(bucket, "a", {1, 1}, now), 0);
  EXPECT_EQ(at_once(bucket, "a", {1, 1}, now + seconds(1)), 0);
  EXPECT_EQ(at_once(bucket, "a", {1, 1}, now + seconds(3)), 1);  // not after the 40 s that 40 places would take
  for (const std::uint32_t burst : {1, 2, 7, 8, 9, 1000}) {
    RateBucket fresh;
    EXPECT_EQ(at_once(fresh, "a", {5, burst}, now), static_cast<int>(burst));
  }
}

TEST_CASE("the first route of a limit that matches counts") {
  model::RateLimitLevel declared;
  declared.routes.resize(2);
  declared.routes[0].path_prefix = "/search";
  declared.routes[0].requests_per_second = 5;
  declared.routes[1].path_regex = "/s.*";
  declared.routes[1].requests_per_second = 7;
  declared.routes[1].requests_max_burst = 9;
  const auto told = [&](std::string_view path) {
    const RequestLimits limits(declared);
    const RequestLimits::Limit* limit = limits.find(path);
    return limit == nullptr ? "none" : describe(*limit);
  };
  EXPECT_EQ(told("/search/x"), "5 requests per second, burst 5, for path /search*");
  EXPECT_EQ(told("/say"), "7 requests per second, burst 9, for path ~/s.*");
  EXPECT_EQ(told("/other"), "none");
  declared.requests_per_second = 100;
  EXPECT_EQ(told("/other"), "100 requests per second, burst 100");
}

void limit(Host& host, const std::string& service, std::uint32_t per_second, std::uint32_t burst, model::RateLimitLevel declared = {}) {
  declared.requests_per_second = per_second;
  declared.requests_max_burst = burst;
  RequestLimitTable table;
  table.set(service, RequestLimits(declared));
  host.next.request_limits = std::make_shared<const RequestLimitTable>(std::move(table));
  LocalInstances instances = *host.next.instances;
  for (auto& [id, instance] : instances) instance.has_request_limits = instance.service == service;
  host.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
  host.publish();
}

TEST_CASE("an instance's host refuses what is too much with 429, to gRPC with its own status, and no other instance is asked instead") {
  HttpSite site;
  site.declare({.retries = 1, .retry_on = {429}});  // of programs
  limit(site.two.b, "db", 1, 3);
  // A slow machine gets one more each second.
  const auto ask_until_refused = [&](const net::HttpRequest& head) {
    for (int n = 0;; ++n) {
      auto one = site.ask(head, "x");
      REQUIRE(site.two.until([&] { return one->over(); }));
      REQUIRE(site.two.until([&] { return site.caller->free(); }));
      if (one->answer.headers.get("x-meshd-reason")) return one;
      REQUIRE(n < 50);
    }
  };
  const auto refused = ask_until_refused(net::http_request("POST", "/"));
  EXPECT(site.server.requests.size() >= 3);
  EXPECT_EQ(refused->answer.status, 429);
  EXPECT_EQ(refused->answer.headers.get("retry-after").value_or(""), "1");
  EXPECT_EQ(refused->body, "RATE_LIMITED: db-1 accepts 1 requests per second, burst 3; web has used its share\n");
  const auto call = ask_until_refused(net::http_request("POST", "/s/m", {{"Content-Type", "application/grpc+proto"}}));
  EXPECT_EQ(call->answer.status, 200);
  EXPECT_EQ(call->answer.headers.get("grpc-status").value_or(""), "8");
  EXPECT_EQ(site.two.b.metric("meshd_proxy_http_rate_limited_total", {"source=\"web\"", "destination=\"db\""}), 2);
  EXPECT_EQ(site.two.a.metric("meshd_proxy_attempt_failures_total"), 0);
  limit(site.two.b, "db", 100, 100);
  EXPECT_EQ(site.get("/"), "200 GET / ");
}

TEST_CASE("no way of writing a path gets around its limit") {
  HttpSite site;
  model::RateLimitLevel declared;
  declared.routes.resize(2);
  declared.routes[0].path_prefix = "/static/";
  declared.routes[0].requests_per_second = 1000;
  declared.routes[1].path_prefix = "/login/";
  declared.routes[1].requests_per_second = 1;
  limit(site.two.b, "db", 1000, 1000, declared);
  EXPECT_EQ(site.get("/x/..;/login/").substr(0, 13), "400 NO_ROUTE:");
  EXPECT_EQ(site.get("/static/;a%2Fb"), "200 GET /static/;a%2Fb ");
  EXPECT_EQ(site.get("/login/x/../../y"), "200 GET /y ");
  for (const char* path : {"/login;x/", "/login%2fa"}) {
    bool limited = false;
    for (int n = 0; n < 20 && !limited; ++n) limited = site.get(path).starts_with("429");
    EXPECT(limited);
  }
}

}  // namespace mesh::proxy::request_rates_test
