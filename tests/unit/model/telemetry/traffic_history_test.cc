#include "model/telemetry/traffic_history.h"

#include "tests/test.h"

namespace mesh::model::traffic_history_test {

constexpr WallTime kStart(hours(500'000));

TrafficReport requests(const std::string& source, std::uint64_t count) {
  PairCounts pair{source, "api", std::vector<std::uint64_t>(TrafficColumn::End)};
  pair.counts[TrafficColumn::Requests] = count;
  return {{pair}};
}

TEST_CASE("a steady load has the same rate in every period and step") {
  TrafficTable table(kStart);
  for (int step = 1; step <= 400; ++step) {
    const WallTime now = kStart + step * kTrafficStep + milliseconds(step % 2 == 0 ? 900 : -100);
    table.add(requests("web", 100), now);
    if (step % 7 != 0) continue;
    for (const Duration since : {kTrafficStep, kTrafficFinePeriod, kTrafficPeriodMax}) {
      for (const WallTime time : {now, now + seconds(5)}) {
        const TrafficHistory history = table.read({.since = since}, {}, time);
        REQUIRE_EQ(history.total.requests, 10);
        for (const TrafficRates& point : history.series) REQUIRE_EQ(point.requests, 10);
      }
    }
  }
}

TEST_CASE("a new leader reports no steps from before its election") {
  const TrafficTable table(kStart + seconds(25));
  EXPECT(table.read({.since = hours(1)}, {}, kStart + seconds(26)).series.empty());
  const TrafficHistory history = table.read({.since = minutes(5)}, {}, kStart + seconds(45));
  EXPECT(history.from == kStart + seconds(20));
  EXPECT_EQ(history.series.size(), 2);
}

TEST_CASE("a full traffic table drops new pairs until old ones expire") {
  TrafficTable table(kStart);
  for (std::size_t i = 0; i < kTrafficPairsMax; ++i) table.add(requests(std::to_string(i), 1), kStart);
  for (const bool full : {true, false}) {
    const WallTime now = kStart + minutes(full ? 59 : 62);
    table.add(requests("late", 1), now);
    const TrafficHistory history = table.read({.since = minutes(1), .source = "late"}, {}, now + seconds(5));
    EXPECT_EQ(history.truncated, full);
    EXPECT_EQ(history.pairs.empty(), full);
  }
}

}  // namespace mesh::model::traffic_history_test
