#include "model/telemetry/traffic_history.h"

#include "tests/test.h"

namespace mesh::model::traffic_history_test {

constexpr WallTime kStart(hours(500'000));

TrafficStep step_at(Duration offset) {
  PairCounts pair{"web", "api", std::vector<std::uint64_t>(TrafficColumn::End)};
  pair.counts[TrafficColumn::Calls] = 100;
  pair.counts[TrafficColumn::Errors] = 25;
  pair.slices = {{static_cast<std::uint32_t>(TrafficDimension::Instance), "a/api-1", 75, 0},
                 {static_cast<std::uint32_t>(TrafficDimension::Instance), "b/api-2", 25, 25},
                 {static_cast<std::uint32_t>(TrafficDimension::Path), "/users", 100, 25},
                 {static_cast<std::uint32_t>(TrafficDimension::CallerHost), "a", 100, 25}};
  return {.start = kStart + offset, .pairs = {pair}, .recorded = 1};
}

TrafficHistory grouped(const std::string& by, Rights rights) {
  TrafficAggregator aggregator({.by = by}, std::move(rights), {kStart, kStart + seconds(40), kTrafficStep});
  aggregator.add(step_at(seconds(0)));
  aggregator.add(step_at(seconds(20)));
  return aggregator.finish();
}

Rights reader_of(const std::string& service) {
  return Rights::of_rules({{.resource = AclResource::Service, .access = AclAccess::Read, .name = service},
                           {.resource = AclResource::Node, .access = AclAccess::Read, .name = "a"},
                           {.resource = AclResource::Operator, .access = AclAccess::Read}});
}

TEST_CASE("steps that were not recorded are gaps and do not lower the rates") {
  const TrafficHistory history = grouped("instance", {});
  EXPECT_EQ(history.total.calls, 10);
  EXPECT_EQ(history.total.errors, 0.25);
  EXPECT_EQ(history.series.size(), 2);
  REQUIRE_EQ(history.gaps.size(), 2);
  EXPECT(history.gaps[0].from == kStart + seconds(10));
  EXPECT(history.gaps[1].to == kStart + seconds(40));
  REQUIRE_EQ(history.groups.size(), 2);
  EXPECT_EQ(history.groups[0].name, "b/api-2");
  EXPECT_EQ(history.groups[0].errors, 1);
}

TEST_CASE("a group has its share of 4xx responses, which puts it before a busier one") {
  TrafficStep step = step_at(seconds(0));
  step.pairs[0].slices[1].errors = 0;
  add_slice_count(step.pairs[0].slices[1], SliceCount::ClientErrors, 20);
  TrafficAggregator aggregator({.by = "instance"}, {}, {kStart, kStart + kTrafficStep, kTrafficStep});
  aggregator.add(step);
  const TrafficHistory history = aggregator.finish();
  REQUIRE_EQ(history.groups.size(), 2);
  EXPECT_EQ(history.groups[0].name, "b/api-2");
  EXPECT_EQ(history.groups[0].client_errors, 0.8);
  EXPECT_EQ(history.groups[1].client_errors, 0);
}

TEST_CASE("a host with only pooled connections is a group, which has just the figures that were measured") {
  TrafficStep step = step_at(seconds(0));
  const auto host = static_cast<std::uint32_t>(TrafficDimension::Host);
  step.pairs[0].slices = {{host, "pooled"}, {host, "released", 5}, {host, "idle"}};
  for (const auto& [which, count] :
       std::map<SliceCount, std::uint64_t>{{SliceCount::Timed, 4},
                                           {SliceCount::Micros, 2'000'000},
                                           {SliceCount::RoundTrips, 2},
                                           {SliceCount::RoundTripMicros, 500'000},
                                           {SliceCount::Replies, 4},
                                           {SliceCount::ErrorReplies, 3}})
    add_slice_count(step.pairs[0].slices[0], which, count);
  add_slice_count(step.pairs[0].slices[2], SliceCount::Segments, 1);
  TrafficAggregator aggregator({.by = "host"}, {}, {kStart, kStart + kTrafficStep, kTrafficStep});
  aggregator.add(step);
  const TrafficHistory history = aggregator.finish();
  REQUIRE_EQ(history.groups.size(), 2);
  const TrafficGroup& pooled = history.groups[0];
  EXPECT((pooled.mean == 0.5 && pooled.round_trip == 0.25 && pooled.error_replies == 0.75));
  const TrafficGroup& released = history.groups[1];
  EXPECT((!released.mean && !released.round_trip && !released.error_replies));
}

TEST_CASE("traffic groups hide unreadable nodes and the details of hidden endpoints") {
  const TrafficHistory instances = grouped("instance", reader_of("api"));
  REQUIRE_EQ(instances.groups.size(), 2);
  EXPECT_EQ(instances.groups[0].name, kHiddenEndpoint);
  EXPECT_EQ(instances.groups[1].name, "a/api-1");
  EXPECT_EQ(grouped("caller-host", reader_of("api")).groups.at(0).name, kHiddenEndpoint);
  EXPECT_EQ(grouped("caller-host", reader_of("web")).groups.at(0).name, "a");
  EXPECT_EQ(grouped("path", reader_of("web")).groups.at(0).name, kHiddenEndpoint);
  EXPECT(grouped("path", reader_of("other")).groups.empty());
}

TEST_CASE("a pair with only an idle connection is listed") {
  TrafficAggregator aggregator({}, {}, {kStart, kStart + kTrafficStep, kTrafficStep});
  const PairCounts idle{"api", "redis", std::vector<std::uint64_t>(TrafficColumn::End)};
  aggregator.add({.start = kStart, .pairs = {idle}, .recorded = 1});
  EXPECT_EQ(aggregator.finish().pairs.size(), 1U);
}

}  // namespace mesh::model::traffic_history_test
