#include "server/traffic/fair_traffic_table.h"

#include "tests/test.h"

namespace mesh::server::fair_traffic_table_test {

model::TrafficReport report_of(const std::string& prefix, const std::string& destination, std::size_t pairs) {
  model::TrafficReport report;
  for (std::size_t i = 0; i < pairs; ++i)
    sanitize_pair(report.pairs.emplace_back(model::PairCounts{prefix + std::to_string(i), destination, {1}}),
                  "");
  return report;
}

TEST_CASE("one member cannot fill the traffic history, and regains its share when its pairs expire") {
  FairTrafficTable table;
  const auto report = [&](const std::string& member, const std::string& destination, std::size_t pairs) {
    table.add(member, report_of("", destination, pairs));
    return table.close({});
  };
  const model::TrafficStep flooded = report("busy", "a", model::kTrafficPairsMax);
  REQUIRE_EQ(flooded.pairs.size(), model::kTrafficPairsMax / 2);
  REQUIRE(flooded.truncated);
  REQUIRE_EQ(report("quiet", "b", 100).pairs.size(), 100U);
  REQUIRE(report("busy", "c", 1).pairs.empty());

  const model::TrafficStep known = report("busy", "b", 10);
  REQUIRE_EQ(known.pairs.size(), 10U);
  REQUIRE_FALSE(known.truncated);

  for (std::uint64_t i = 0; i < kTrafficLeaseSteps; ++i) REQUIRE(table.close({}).pairs.empty());
  REQUIRE_EQ(report("busy", "c", 10).pairs.size(), 10U);
}

TEST_CASE("callers in a peer do not use up a member's share of the traffic history") {
  FairTrafficTable table;
  table.add("host", report_of("peer/west/", "api", model::kTrafficPairsMax));
  table.add("host", report_of("web", "db", 1));
  REQUIRE_EQ(table.close({}).pairs.back().destination, "db");
}

TEST_CASE("a report loses invalid slices and gains the columns that a released agent lacks") {
  const auto host = static_cast<std::uint32_t>(model::TrafficDimension::CallerHost);
  model::PairCounts pair{"web", "db", {10, 4}};
  pair.slices = {{host, "other", 1}, {host, "own", 1, 5}, {99, "x", 1}, {0, "a\x1b[m", 1}, {0, "\xff", 1}};
  sanitize_pair(pair, "own");
  EXPECT_EQ(pair.counts.at(model::TrafficColumn::Calls), 10U);
  EXPECT_EQ(pair.counts.at(model::TrafficColumn::Errors), 4U);
  REQUIRE_EQ(pair.slices.size(), 1U);
  EXPECT_EQ(pair.slices[0].value, "own");
  EXPECT_EQ(pair.slices[0].errors, 1U);
}

TEST_CASE("values beyond a dimension's limit are summed, unless they have errors") {
  model::PairCounts pair = report_of("web", "db", 1).pairs[0];
  for (std::size_t i = 0; i < kSlicesPerDimensionMax + 10; ++i)
    pair.slices.push_back({0, std::to_string(i), 1});
  pair.slices.push_back({0, "failing", 1, 1});
  TrafficMerger merger;
  merger.add(pair);
  merger.add(pair);
  const std::vector<model::TrafficSlice> slices = merger.take().pairs.at(0).slices;
  REQUIRE_EQ(slices.size(), kSlicesPerDimensionMax + 2);
  EXPECT_EQ(slices[kSlicesPerDimensionMax].value, model::kOtherSlices);
  EXPECT_EQ(slices[kSlicesPerDimensionMax].calls, 20U);
  EXPECT_EQ(slices.back().errors, 2U);
}

}  // namespace mesh::server::fair_traffic_table_test
