#include "server/traffic/traffic_store.h"

#include "base/os/file.h"
#include "server/traffic/traffic_merge.h"
#include "tests/test.h"

namespace mesh::server::traffic_store_test {

constexpr WallTime kStart(hours(500'000));

model::TrafficStep step_at(WallTime start) {
  model::PairCounts pair{"web", "api", std::vector<std::uint64_t>(model::TrafficColumn::End)};
  pair.counts[model::TrafficColumn::Calls] = 100;
  pair.slices = {{0, "a/api-1", 100, 0, 0, {0, 0, 100}}};
  return {.start = start, .pairs = {pair}, .recorded = 1};
}

// Returns the end of the last step.
WallTime fill(TrafficStore& store, WallTime from, Duration length) {
  for (WallTime start = from; start < from + length; start += model::kTrafficStep)
    store.record(step_at(start));
  return from + length;
}

TEST_CASE("a traffic file round-trips, and a truncated or newer one is rejected") {
  Bytes file = encode_traffic_file(step_at(kStart));
  EXPECT(decode_traffic_file(file, TrafficDetail::Slices).value() == step_at(kStart));
  for (std::size_t size = 0; size < file.size(); ++size)
    EXPECT(!decode_traffic_file(file.substr(0, size), TrafficDetail::Pairs).ok());
  file[11] = 2;
  EXPECT(decode_traffic_file(file, TrafficDetail::Pairs).error().code == Code::Unsupported);
}

TEST_CASE("a slice's extras are stored in format 1, behind the latencies") {
  model::TrafficStep step = step_at(kStart);
  add_slice_count(step.pairs[0].slices[0], model::SliceCount::ClientErrors, 7);
  add_slice_count(step.pairs[0].slices.emplace_back(), model::SliceCount::Retransmits, 3);
  const Bytes file = encode_traffic_file(step);
  EXPECT_EQ(read_be32(file.substr(8)), 1U);
  EXPECT(decode_traffic_file(file, TrafficDetail::Slices).value() == step);
}

TEST_CASE("released agents' calls have no time, and do not lower the mean in any tier") {
  const TempDir folder = TempDir::make().value();
  TrafficStore store(folder.path(), 0);
  model::PairCounts released = step_at(kStart).pairs[0];
  released.counts.resize(model::TrafficColumn::Timed);
  model::PairCounts other = released;
  other.destination = "old";
  model::PairCounts current = step_at(kStart).pairs[0];
  current.counts[model::TrafficColumn::Timed] = current.counts[model::TrafficColumn::Turns] = 50;
  current.counts[model::TrafficColumn::Micros] = 12'500'000;
  current.counts[model::TrafficColumn::Replies] = 40;
  current.counts[model::TrafficColumn::ErrorReplies] = 10;
  model::PairCounts newer = other;
  newer.counts.resize(model::TrafficColumn::End);
  newer.counts.resize(model::TrafficColumn::End + 3, 7);
  WallTime now = kStart;
  for (; now < kStart + minutes(2); now += model::kTrafficStep) {
    TrafficMerger merger;
    for (model::PairCounts pair : {released, other, current, newer}) {
      sanitize_pair(pair, "");
      (void)merger.add(pair);
    }
    model::TrafficStep step = merger.take();
    step.start = now;
    step.recorded = 1;
    store.record(step);
  }
  for (const Duration since : {minutes(2), minutes(30)}) {
    const model::TrafficRates mixed = store.query({.since = since, .destination = "api"}, {}, now).total;
    EXPECT(mixed.mean == 0.25);
    EXPECT(mixed.error_replies == 0.25);
    EXPECT_EQ(mixed.turns, 5);
    const model::TrafficRates old = store.query({.since = since, .destination = "old"}, {}, now).total;
    EXPECT_EQ(old.calls, 20);
    EXPECT(!old.mean);
    EXPECT(!old.error_replies);
  }
}

TEST_CASE("missing reports are stored, and add up in rollups and queries") {
  const TempDir folder = TempDir::make().value();
  TrafficStore store(folder.path(), 0);
  for (std::uint32_t i = 0; i < 3; ++i) {
    model::TrafficStep step = step_at(kStart + model::kTrafficStep * i);
    step.missing_reports = i;
    store.record(step);
  }
  const WallTime until = fill(store, kStart + seconds(30), seconds(90));
  for (const Duration since : {minutes(2), minutes(30)}) {
    const model::TrafficHistory history = store.query({.since = since}, {}, until);
    EXPECT_EQ(history.missing_reports, 3U);
    EXPECT(!history.truncated);
  }
  EXPECT_EQ(store.query({.since = minutes(1)}, {}, until).missing_reports, 0U);
}

TEST_CASE("an oversized step keeps every pair and the slices of failing pairs") {
  model::TrafficStep step = step_at(kStart);
  step.pairs.resize(4000, model::PairCounts(step.pairs[0]));
  for (std::size_t i = 0; i < step.pairs.size(); ++i)
    step.pairs[i].slices[0].value = fmt::format("{:250}", i);
  step.pairs.back().counts[model::TrafficColumn::Errors] = 1;
  const model::TrafficStep stored =
      decode_traffic_file(encode_traffic_file(step), TrafficDetail::Slices).value();
  REQUIRE_EQ(stored.pairs.size(), 4000U);
  EXPECT(stored.pairs.back() == step.pairs.back());
  EXPECT(stored.pairs[3998].slices.empty());
}

TEST_CASE("the traffic history has the same rate in every tier after a gap, a clock jump and a restart") {
  const TempDir folder = TempDir::make().value();
  TrafficStore first(folder.path(), 0);
  const WallTime gap = fill(first, kStart, seconds(1230));
  fill(first, kStart + hours(9000), minutes(1));
  const WallTime until = fill(first, gap + seconds(20), minutes(20));
  TrafficStore store(folder.path(), 0);
  store.open();
  for (const Duration since : {Duration(minutes(5)), Duration(hours(1)), Duration(hours(24))}) {
    const model::TrafficHistory history = store.query({.since = since, .by = "instance"}, {}, until);
    EXPECT_EQ(history.groups.at(0).calls, 10);
    for (const model::TrafficRates& point : history.series) EXPECT_EQ(point.calls, 10);
    REQUIRE_EQ(history.gaps.size(), since == minutes(5) ? 0U : 2U);
    if (!history.gaps.empty()) EXPECT((history.gaps[1] == model::TrafficGap{gap, gap + seconds(20)}));
  }
  EXPECT_EQ(store.query({.from = kStart, .to = kStart + minutes(2)}, {}, until).step_seconds, 60U);
}

TEST_CASE("a traffic query that ends at the earliest possible time finds nothing") {
  const TempDir folder = TempDir::make().value();
  TrafficStore store(folder.path(), 0);
  const WallTime until = fill(store, kStart, minutes(1));
  for (const WallTime from : {WallTime(), WallTime::min(), kStart})
    EXPECT(store.query({.from = from, .to = WallTime::min()}, {}, until).pairs.empty());
}

TEST_CASE("a corrupt traffic file costs only its step") {
  const TempDir folder = TempDir::make().value();
  TrafficStore store(folder.path(), 0);
  const WallTime until = fill(store, kStart, seconds(30));
  REQUIRE(write_file_atomic(folder.file("10-1800000010"), "torn").ok());
  const model::TrafficHistory history = store.query({.since = seconds(30)}, {}, until);
  EXPECT_EQ(history.series.size(), 2U);
  EXPECT_EQ(history.gaps.size(), 1U);
}

TEST_CASE("on a full disk, the last five minutes of traffic stay in memory") {
  const TempDir folder = TempDir::make().value();
  TrafficStore store(folder.path(), ~std::uint64_t{0});
  const WallTime until = fill(store, kStart, minutes(12));
  EXPECT(store.query({.since = minutes(5)}, {}, until).gaps.empty());
  TrafficStore restarted(folder.path());
  restarted.open();
  EXPECT(restarted.query({.since = hours(1)}, {}, until).series.empty());
}

TEST_CASE("a follower pulls every tier of the traffic history") {
  const TempDir folder = TempDir::make().value();
  TrafficStore leader(folder.file("leader"), 0);
  TrafficStore follower(folder.file("follower"), 0);
  const WallTime until = fill(leader, kStart, minutes(25));
  fill(follower, kStart + hours(100), seconds(10));
  EXPECT(leader.next(follower.position(kStart + hours(101)), until).value().file.empty());
  std::size_t steps = 0;
  for (int round = 0; round < 200; ++round)
    if (auto next = leader.next(follower.position(until), until); next && follower.accept(*next)) ++steps;
  EXPECT_EQ(steps, kTrafficTiers[0].files_max);
  EXPECT(!leader.next(follower.position(until), until));
  EXPECT(follower.query({.since = hours(24)}, {}, until) == leader.query({.since = hours(24)}, {}, until));
}

}  // namespace mesh::server::traffic_store_test
