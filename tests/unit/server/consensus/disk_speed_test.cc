#include "server/consensus/disk_speed.h"

#include "tests/test.h"

namespace mesh::server::disk_speed_test {

constexpr MonoTime kStart{hours(1)};

// `count` writes, a millisecond apart.
MonoTime write(DiskSpeed& speed, MonoTime now, int count, Duration took) {
  for (int i = 0; i < count; ++i) speed.add(now += milliseconds(1), took);
  return now;
}

TEST_CASE("the time that 99 of 100 writes keep is told within a fifth") {
  DiskSpeed speed;
  EXPECT(speed.p99() == Duration::zero());
  MonoTime now = write(speed, kStart, 990, microseconds(150));
  write(speed, now, 10, milliseconds(30));
  EXPECT_GE(speed.p99(), milliseconds(30));
  EXPECT_LE(speed.p99(), milliseconds(36));
}

TEST_CASE("some slow writes make no slow disk, one in a hundred does") {
  DiskSpeed speed;
  MonoTime now = write(speed, kStart, 20, milliseconds(1));
  now = write(speed, now, DiskSpeed::kWritesMin - 1, milliseconds(900));
  EXPECT_FALSE(speed.slow());
  now = write(speed, now, 1, milliseconds(900));
  EXPECT(speed.slow());
  write(speed, now, 2000, milliseconds(1));
  EXPECT_FALSE(speed.slow());
}

TEST_CASE("a disk is fit again when a whole minute was well below the limit") {
  DiskSpeed speed;
  MonoTime now = write(speed, kStart, 100, DiskSpeed::kSlow * 2);
  REQUIRE(speed.slow());  // what follows lies between the two limits
  for (int slice = 0; slice < 7; ++slice) now = write(speed, now + seconds(10), 20, DiskSpeed::kSlow * 3 / 4);
  EXPECT(speed.slow());
  for (int slice = 0; slice < 7; ++slice) now = write(speed, now + seconds(10), 20, milliseconds(1));
  EXPECT_FALSE(speed.slow());
  write(speed, now, 100, DiskSpeed::kSlow * 3 / 4);
  EXPECT_FALSE(speed.slow());
}

TEST_CASE("after a minute nothing is left of what was, however long the pause") {
  DiskSpeed speed;
  write(speed, kStart, 100, seconds(1));
  speed.add(kStart + hours(5), microseconds(100));
  EXPECT_LE(speed.p99(), microseconds(130));
}

}  // namespace mesh::server::disk_speed_test
