#include "agent/resources/shift_detector.h"

#include "agent/resources/resource_watch.h"
#include "tests/test.h"

namespace mesh::agent::resources::shift_detector_test {

using model::Resource;

struct Series {
  explicit Series(Resource of) : resource(of) {}

  // Repeats the values, one for each period of 5 s.
  void feed(Duration length, const std::vector<std::optional<double>>& values) {
    for (std::size_t i = 0; length > Duration{}; length -= seconds(5), now += seconds(5))
      place.update({{resource, values[i++ % values.size()]}}, {now, now + seconds(5)});
  }
  model::ResourceReport report() const { return place.report("web", now); }
  bool is_calm() const { return report() == model::ResourceReport{"web", resource_bit(resource), {}}; }
  model::ResourceShift shift() const {
    REQUIRE_EQ(report().shifts.size(), 1U);
    return report().shifts[0];
  }

  Resource resource;
  PlaceShifts place;
  MonoTime now;
};

TEST_CASE("a shift begins with the second scarce period, lasts for hours, and is forgotten after it ends") {
  Series cpu(Resource::Cpu);
  cpu.feed(minutes(2), {0.125});
  cpu.feed(seconds(5), {0.75});
  EXPECT(cpu.is_calm());
  const model::ResourceReport calm = cpu.report();
  cpu.feed(seconds(5), {0.75});
  EXPECT(cpu.shift() == model::ResourceShift{0, 0.125, 0.75, seconds(10), {}, ""});
  const model::ResourceReport begun = cpu.report();
  EXPECT(has_new_shift({calm}, {begun}));
  cpu.feed(hours(2), {0.75});
  EXPECT(cpu.shift() == model::ResourceShift{0, 0.125, 0.75, hours(2) + seconds(10), {}, ""});
  EXPECT(!has_new_shift({begun}, {cpu.report()}));
  cpu.feed(seconds(30), {0.125});
  EXPECT(cpu.shift().ended == seconds(30));
  cpu.feed(minutes(10), {0.125});
  EXPECT(cpu.is_calm());
}

TEST_CASE("a level that wavers or pauses is one shift") {
  Series io(Resource::Io);
  io.feed(minutes(2), {0.0});
  for (int i = 0; i < 60; ++i) {
    io.feed(seconds(20), {0.16, 0.16, 0.1, 0.0});
    EXPECT(io.shift().ended == Duration{});
  }
  io.feed(minutes(1), {0.0});
  EXPECT(io.shift().ended > Duration{});
  io.feed(seconds(10), {0.5});
  EXPECT(io.shift().ended == Duration{});
  EXPECT(io.shift().age == minutes(21) + seconds(10));
}

TEST_CASE("a place that is always busy has no shift at its usual levels") {
  Series cpu(Resource::Cpu);
  for (int i = 0; i < 100; ++i) {
    cpu.feed(seconds(30), {0.05, 0.4, 0.45, 0.1, 0.0, 0.3});
    EXPECT(cpu.is_calm());
  }
  cpu.feed(seconds(10), {0.9});
  EXPECT(cpu.shift().now > 0.8);
}

TEST_CASE("a resource without a calm past is not ruled out") {
  Series young(Resource::Cpu), starved(Resource::Cpu), full(Resource::DiskSpace), unread(Resource::Io);
  young.feed(seconds(20), {0.0});
  starved.feed(hours(1), {0.8});
  full.feed(hours(1), {1.0});
  unread.feed(hours(1), {std::nullopt});
  for (const Series* series : {&young, &starved, &full, &unread})
    EXPECT(series->report() == model::ResourceReport{"web", 0, {}});
}

TEST_CASE("a level becomes the usual one after six hours") {
  Series cpu(Resource::Cpu);
  cpu.feed(minutes(2), {0.0});
  cpu.feed(kShiftLengthMax + minutes(11), {0.3});
  EXPECT(cpu.is_calm());
}

TEST_CASE("a quota whose counters appear with it is a shift") {
  Series quota(Resource::CpuQuota);
  quota.feed(minutes(1), {std::nullopt});
  quota.feed(seconds(10), {1.0});
  EXPECT(quota.shift().before == 0);
}

TEST_CASE("a disk that fills over days is a shift for as long as it is full") {
  Series disk(Resource::DiskSpace);
  for (int permille = 950; permille < 990; ++permille) disk.feed(hours(1), {permille / 1000.0});
  EXPECT(disk.is_calm());
  disk.feed(hours(12), {0.991, 0.985});
  EXPECT(disk.shift().age == hours(12));
  EXPECT(disk.shift().ended == Duration{});
}

TEST_CASE("the kills of a crash loop add up in one shift, without any past") {
  Series kills(Resource::OutOfMemory);
  kills.feed(minutes(5), {1.0, 0.0, 0.0, 0.0, 0.0, 0.0});
  EXPECT(kills.shift() == model::ResourceShift{4, 0, 10, minutes(5), {}, ""});
  kills.feed(minutes(2), {0.0});
  EXPECT(kills.shift().ended == seconds(145));
  kills.feed(seconds(5), {1.0});
  EXPECT(kills.shift().now == 1);
}

}  // namespace mesh::agent::resources::shift_detector_test
