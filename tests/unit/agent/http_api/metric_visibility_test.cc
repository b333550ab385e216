#include "agent/http_api/mesh/metric_visibility.h"

#include "tests/test.h"

namespace mesh::agent::metric_visibility_test {

TEST_CASE("metrics name a problem's place only to a token that may read it") {
  MetricRegistry metrics;
  const GaugeFamily places = metrics.gauges(
      {.name = "meshd_problems_info", .help = "Places.", .labels = {"kind", "service", "node"}});
  const Gauge first = places.with({"slow", "payroll", ""});
  const Gauge second = places.with({"slow", "web", "host-d"});
  const Gauge other = metrics.gauge({"meshd_zones", "Another family."});
  for (const Gauge& gauge : {first, second, other}) gauge.set(1);
  const auto shown_to = [&metrics](std::vector<model::AclRule> rules) {
    std::string text = metrics.prometheus_text();
    hide_unreadable_series(text, metrics, model::Rights::of_rules(std::move(rules)));
    return text;
  };
  const model::AclRule services{model::AclResource::Service, model::AclAccess::Read, "", true};
  const model::AclRule nodes{model::AclResource::Node, model::AclAccess::Read, "", true};
  EXPECT_EQ(shown_to({services, nodes}), metrics.prometheus_text());
  for (const std::string& text : {shown_to({services}), shown_to({nodes}), shown_to({})}) {
    EXPECT_EQ(text.find("payroll"), std::string::npos);
    EXPECT_EQ(text.find("host-d"), std::string::npos);
    EXPECT_NE(text.find("\nmeshd_zones 1\n"), std::string::npos);
  }
}

}  // namespace mesh::agent::metric_visibility_test
