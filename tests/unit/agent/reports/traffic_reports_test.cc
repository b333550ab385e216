#include "agent/reports/traffic_reports.h"

#include "agent/proxy/telemetry/metrics.h"
#include "tests/test.h"

namespace mesh::agent::traffic_reports_test {

using model::TrafficColumn;

TEST_CASE("reports use the buckets of the latency metric") {
  const HistogramScale scale = HistogramScale::latency();
  REQUIRE_EQ(scale.bounds.size(), model::kTrafficLatencyBounds.size());
  for (std::size_t i = 0; i < scale.bounds.size(); ++i)
    EXPECT_EQ(static_cast<double>(scale.bounds[i]) / scale.raw_per_unit, model::kTrafficLatencyBounds[i]);
}

TEST_CASE("the sampler reports outbound growth once, also after a series expires") {
  MetricRegistry registry;
  const proxy::ProxyMetrics metrics(registry);
  TrafficSampler sampler;
  for (const std::uint64_t count : {5U, 2U}) {
    for (const char* direction : {"outbound", "inbound"})
      metrics.http_requests.with({direction, "web", "api", "503"}).add(count);
    for (std::uint64_t i = 0; i < count; ++i)
      metrics.http_seconds.with({"outbound", "web", "api"}).observe(minutes(1));
    const model::TrafficReport report = sampler.sample(registry);
    REQUIRE_EQ(report.pairs.size(), 1);
    EXPECT_EQ(report.pairs[0].counts[TrafficColumn::Requests], count);
    EXPECT_EQ(report.pairs[0].counts[TrafficColumn::Failed], count);
    EXPECT_EQ(report.pairs[0].counts.back(), count);
    EXPECT(sampler.sample(registry).pairs.empty());
    registry.expire();
    registry.expire();
  }
}

}  // namespace mesh::agent::traffic_reports_test
