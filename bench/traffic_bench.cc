// Measures the CPU time that an agent spends on one traffic report.

#include "agent/proxy/telemetry/metrics.h"
#include "agent/reports/traffic_reports.h"
#include "bench/cpu_time.h"

namespace mesh {
namespace {

void measure(std::size_t pairs) {
  constexpr int kRounds = 60;
  MetricRegistry registry;
  const proxy::ProxyMetrics metrics(registry);
  agent::TrafficSampler sampler;
  double reporting = 0;
  std::size_t bytes = 0;
  for (int round = 0; round < kRounds; ++round) {
    for (std::size_t i = 0; i < pairs; ++i) {
      const std::string name = fmt::format("service-{}", i);
      metrics.closed.with({"outbound", "web", name, "CONNECTED"}).add();
      metrics.http_requests.with({"outbound", "web", name, "200"}).add(1000);
      metrics.http_seconds.with({"outbound", "web", name}).observe(milliseconds(round));
      metrics.sent_bytes.with({"outbound", "web", name}).add(100'000);
      metrics.received_bytes.with({"outbound", "web", name}).add(100'000);
    }
    const double started = cpu_milliseconds();
    const model::TrafficReport report = sampler.sample(registry);
    bytes = encode(report).size();
    reporting += (cpu_milliseconds() - started) / kRounds;
  }
  fmt::print("{} pairs: report {:.3f} ms ({:.4f} % of a core), {} B\n", pairs, reporting,
             100 * reporting / static_cast<double>(to_millis(model::kTrafficStep)), bytes);
}

}  // namespace
}  // namespace mesh

int main() {
  for (const std::size_t pairs : {0U, 20U, 200U, 2000U}) mesh::measure(pairs);
}
