#include "model/telemetry/tax.h"

#include "tests/test.h"

namespace mesh::model::tax_test {

std::string times(std::string_view part, int quick, int all) {
  const std::string labels = fmt::format("source=\"web\",destination=\"api\",part=\"{}\"", part);
  return fmt::format("meshd_proxy_http_time_seconds_bucket{{{0},le=\"2e-05\"}} 0\n"
                     "meshd_proxy_http_time_seconds_bucket{{{0},le=\"3e-05\"}} {1}\n"
                     "meshd_proxy_http_time_seconds_bucket{{{0},le=\"0.01\"}} {2}\n"
                     "meshd_proxy_http_time_seconds_bucket{{{0},le=\"+Inf\"}} {2}\n",
                     labels, quick, all);
}

// After so many requests of web to api, and a TCP pair that moves as much as half of them cost.
std::string reading(int requests, double cpu) {
  return times("mesh", requests, requests) + times("application", 0, requests) + times("network", requests, requests) +
         fmt::format("meshd_proxy_http_requests_total{{direction=\"outbound\",source=\"web\",destination=\"api\",code=\"200\"}} {}\n"
                     "meshd_proxy_sent_bytes_total{{direction=\"inbound\",source=\"jobs\",destination=\"db\"}} {}\n"
                     "meshd_proxy_cpu_seconds_total {}\n"
                     "meshd_proxy_open_connections{{direction=\"inbound\"}} 150\n"
                     "meshd_proxy_open_connections{{direction=\"outbound\"}} 50\n"
                     "meshd_proxy_idle_memory_bytes 1e+07\n"
                     "process_resident_memory_bytes 1.2e+07\n",
                     requests, requests / 2 * 32 * 1024, cpu);
}

TEST_CASE("the table says what the mesh adds to a pair's requests, and shares the CPU by what each pair had of it") {
  const Tax tax = tax_between(reading(1000, 1), reading(2000, 1.3));
  REQUIRE_EQ(tax.pairs.size(), 2u);
  const PairTax& api = tax.pairs[0];
  EXPECT_EQ(fmt::format("{} {} {} {}", api.direction, api.source, api.destination, api.requests), "outbound web api 1000");
  EXPECT_EQ(fmt::format("{:.7f} {:.7f} {:.4f} {:.7f}", api.mesh_median, api.mesh_p99, api.application_median, api.network_median), "0.0000250 0.0000299 0.0050 0.0000250");
  EXPECT_EQ(fmt::format("{:.2f} {:.2f}", api.cpu, api.cpu_per_thousand), "0.20 0.20");
  EXPECT_EQ(fmt::format("{} {:.2f} {}", tax.pairs[1].destination, tax.pairs[1].cpu, tax.pairs[1].cpu_per_thousand), "db 0.10 0");
  EXPECT_EQ(fmt::format("{:.2f} {} {}", tax.cpu, tax.connections, tax.memory_per_connection), "0.30 200 10000");
}

TEST_CASE("since the agent began, of one service, or of nobody") {
  EXPECT_EQ(tax_between({}, reading(2000, 1), "web").pairs.size(), 1u);
  EXPECT_EQ(tax_between({}, reading(2000, 1), "db").pairs.size(), 1u);
  EXPECT(tax_between({}, reading(2000, 1), "other").pairs.empty());
  EXPECT(tax_between(reading(1000, 1), reading(1000, 1)).pairs.empty());
  EXPECT(tax_between({}, "meshd_proxy_cpu_seconds_total 5\n").pairs.empty());
}

}  // namespace mesh::model::tax_test
