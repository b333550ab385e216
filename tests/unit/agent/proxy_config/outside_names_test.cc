#include "agent/proxy_config/outside_names.h"

#include "tests/unit/net/net_fixture.h"

namespace mesh::agent::outside_names_test {

TEST_CASE("host names of services are asked for; one that nobody knows is counted and keeps the rest waiting for a moment only") {
  net::Loop loop("test");
  MetricRegistry metrics;
  model::Node node;
  node.id = model::NodeId("aaaaaaaa-0000-4000-8000-000000000001");
  LocalState local(node);
  int changes = 0;
  OutsideNames names(loop, metrics, [&] { ++changes; });
  names.update(local);
  EXPECT_FALSE(names.loading());

  model::ServiceDefinition legacy;
  legacy.name = "legacy";
  legacy.port = 80;
  legacy.address = "db.localhost";  // answered without asking anybody
  REQUIRE(local.add_service(legacy, {}).ok());
  names.update(local);
  EXPECT(names.loading());
  REQUIRE(net::wait_for(loop, [&] { return changes == 1; }));
  EXPECT_FALSE(names.loading());
  EXPECT(names.addresses()->at("db.localhost").front().is_loopback());

  legacy.address = "no..name";  // which no resolver is asked for
  REQUIRE(local.add_service(legacy, {}).ok());
  names.update(local);
  REQUIRE(net::wait_for(loop, [&] { return changes == 2; }));
  EXPECT_FALSE(names.addresses()->contains("no..name"));
  EXPECT(metrics.prometheus_text().find("meshd_proxy_names_unknown 1") != std::string::npos);
}

}  // namespace mesh::agent::outside_names_test
