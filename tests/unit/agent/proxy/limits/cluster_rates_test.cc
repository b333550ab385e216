#include "agent/proxy/limits/cluster_rates.h"

#include <cmath>

#include "tests/unit/agent/proxy/http/http_site.h"

namespace mesh::proxy::cluster_rates_test {

RequestLimits limits_of(std::uint32_t per_second, bool per_caller = false) {
  model::RateLimitLevel declared;
  declared.requests_per_second = per_second;
  declared.per_caller = per_caller;
  return RequestLimits(declared);
}

// Requests that pass within a second, of a thousand, evenly.
int passed(ClusterRates& rates, const RequestLimits& limits, MonoTime from, const std::string& caller = "shop") {
  int count = 0;
  for (int ms = 0; ms < 1000; ++ms) count += rates.take("web", *limits.find("/"), caller, 0.25, from + milliseconds(ms)) ? 0 : 1;
  return count;
}

TEST_CASE("a host lets through the part that it was given, and without an answer what its instances would have if all had the same") {
  ClusterRates rates;
  const RequestLimits limits = limits_of(400);
  MonoTime now = MonoTime{} + hours(1);
  EXPECT(std::abs(passed(rates, limits, now) - 105) < 10);  // a burst of its equal part, and nearly nothing beside
  now += seconds(1);
  const model::RateReport report = rates.report(now);
  REQUIRE_EQ(report.needs.size(), 1u);
  EXPECT(std::abs(report.needs[0].wanted - 2.5) < 0.1);
  EXPECT_EQ(report.needs[0].equal, 0.25);
  rates.granted(report, {{0.8}}, now);
  (void)passed(rates, limits, now);
  EXPECT(std::abs(passed(rates, limits, now + seconds(1)) - 320) < 20);
  now += seconds(8);
  (void)passed(rates, limits, now);
  EXPECT(std::abs(passed(rates, limits, now + seconds(1)) - 100) < 10);
}

TEST_CASE("what nobody asks for any more is given back, then forgotten") {
  ClusterRates rates;
  const RequestLimits limits = limits_of(400);
  MonoTime now = MonoTime{} + hours(1);
  (void)passed(rates, limits, now);
  int reports = 0;
  double last = 1;
  while (last > 0) {
    now += seconds(1);
    REQUIRE(++reports < 60);
    last = rates.report(now).needs.at(0).wanted;
  }
  EXPECT(rates.report(now + seconds(1)).needs.empty());
}

TEST_CASE("while no leader answers, what is asked for anew has an equal part at once") {
  ClusterRates rates;
  const RequestLimits limits = limits_of(400);
  MonoTime now = MonoTime{} + hours(1);
  (void)passed(rates, limits, now);
  while (!rates.report(now += seconds(1)).needs.empty()) {}
  now += minutes(1);
  EXPECT(std::abs(passed(rates, limits, now) - 200) < 10);  // a burst, and its part
}

TEST_CASE("each caller can have a limit of its own; beyond so many they have one together") {
  ClusterRates rates;
  const RequestLimits limits = limits_of(100, true);
  const MonoTime now = MonoTime{} + hours(1);
  EXPECT_EQ(describe(*limits.find("/")), "100 requests per second from each caller, burst 100");
  const int one = passed(rates, limits, now, "a");
  EXPECT_EQ(passed(rates, limits, now, "b"), one);
  for (std::size_t n = 0; n < 2 * ClusterRates::kPartsMax; ++n) (void)rates.take("web", *limits.find("/"), std::to_string(n), 0.25, now);
  EXPECT_EQ(rates.report(now + seconds(1)).needs.size(), ClusterRates::kPartsMax + 1);
}

TEST_CASE("a request that is too much for all instances together gets 429 and the reason") {
  HttpSite site;
  model::RateLimitLevel declared;
  declared.requests_per_second = 1;
  RequestLimitTable table;
  table.set("db", RequestLimits(declared));
  site.two.b.next.cluster_limits = std::make_shared<const RequestLimitTable>(std::move(table));
  LocalInstances instances = *site.two.b.next.instances;
  for (auto& [id, instance] : instances) instance.has_request_limits = true;
  site.two.b.next.instances = std::make_shared<const LocalInstances>(std::move(instances));
  site.two.b.publish();
  std::string got;
  for (int n = 0; n < 50 && !got.starts_with("429"); ++n) got = site.get("/");
  EXPECT_EQ(got, "429 RATE_LIMITED: all instances of db together accept 1 requests per second, burst 1; web has used its share\n");
  EXPECT_EQ(site.two.b.proxy->cluster_rates().report(site.two.loop.now()).needs.size(), 1u);
}

}  // namespace mesh::proxy::cluster_rates_test
