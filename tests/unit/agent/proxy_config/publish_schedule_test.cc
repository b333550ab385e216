#include "agent/proxy_config/publish_schedule.h"

#include "tests/test.h"

namespace mesh::agent::publish_schedule_test {

constexpr MonoTime kStart{seconds(100)};
constexpr PublishSchedule::Sources kLoaded{.has_catalog = true, .loading = false};
constexpr PublishSchedule::Sources kLoading{.has_catalog = true, .loading = true};

TEST_CASE("only the first snapshot waits for every source") {
  PublishSchedule schedule;
  EXPECT(schedule.next_publish({}) == kNever);
  EXPECT(schedule.next_publish(kLoading) == kNever);
  EXPECT(schedule.next_publish(kLoaded) <= kStart);
  schedule.on_published(kStart, microseconds(10));
  EXPECT(schedule.next_publish(kLoading) <= kStart);
}

TEST_CASE("expensive snapshots and updates are throttled in proportion to their cost") {
  PublishSchedule schedule;
  schedule.on_published(kStart, milliseconds(20));
  EXPECT(schedule.next_publish(kLoaded) == kStart + milliseconds(100));
  schedule.on_updated(kStart, milliseconds(20), 500);
  EXPECT(schedule.next_update() <= kStart);
  schedule.on_updated(kStart, milliseconds(20), 501);
  EXPECT(schedule.next_update() == kStart + milliseconds(200));
}

TEST_CASE("a stall on a busy host does not delay the next snapshot by a multiple of it") {
  PublishSchedule schedule;
  schedule.on_published(kStart, seconds(1));
  schedule.on_updated(kStart, seconds(1), 501);
  EXPECT(schedule.next_publish(kLoaded) == kStart + milliseconds(1250));
  EXPECT(schedule.next_update() == kStart + milliseconds(1250));
}

TEST_CASE("a snapshot is rebuilt when its rules expire") {
  const WallTime now{hours(1)};
  EXPECT(PublishSchedule::rebuild_time(kStart, now, now + seconds(7)) == kStart + seconds(7));
  EXPECT(PublishSchedule::rebuild_time(kStart, now, WallTime::max()) == kNever);
}

}  // namespace mesh::agent::publish_schedule_test
