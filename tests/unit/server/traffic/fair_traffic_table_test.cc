#include "server/traffic/fair_traffic_table.h"

#include "tests/test.h"

namespace mesh::server::fair_traffic_table_test {

TEST_CASE("one member cannot fill the traffic history, and regains its share when its pairs expire") {
  WallTime now = WallTime() + hours(1000);
  FairTrafficTable table(now);
  const auto report = [&](const std::string& member, const std::string& destination, std::size_t pairs) {
    for (std::size_t i = 0; i < pairs; ++i) {
      model::TrafficReport one;
      one.pairs.push_back({std::to_string(i), destination, {1}});
      table.add(member, std::move(one), now);
    }
    now += seconds(20);
    return table.read({.since = minutes(1), .destination = destination}, model::Rights(), now);
  };
  const model::TrafficHistory flooded = report("busy", "a", model::kTrafficPairsMax);
  REQUIRE_EQ(flooded.pairs.size(), model::kTrafficPairsMax / 2);
  REQUIRE(flooded.truncated);
  REQUIRE_EQ(report("quiet", "b", 100).pairs.size(), 100U);
  REQUIRE(report("busy", "c", 1).pairs.empty());

  now += minutes(5);
  const model::TrafficHistory known = report("busy", "b", 10);
  REQUIRE_EQ(known.pairs.size(), 10U);
  REQUIRE_FALSE(known.truncated);

  now += model::kTrafficPeriodMax;
  REQUIRE_EQ(report("busy", "c", 10).pairs.size(), 10U);
}

TEST_CASE("callers in a peer do not use up a member's share of the traffic history") {
  const WallTime now = WallTime() + hours(1000);
  FairTrafficTable table(now);
  model::TrafficReport report;
  for (std::size_t i = 0; i < model::kTrafficPairsMax; ++i)
    report.pairs.push_back({"peer/west/" + std::to_string(i), "api", {1}});
  report.pairs.push_back({"web", "db", {1}});
  table.add("host", std::move(report), now);
  const model::TrafficQuery query{.since = minutes(1), .destination = "db"};
  REQUIRE_EQ(table.read(query, model::Rights(), now + seconds(20)).pairs.size(), 1U);
}

}  // namespace mesh::server::fair_traffic_table_test
