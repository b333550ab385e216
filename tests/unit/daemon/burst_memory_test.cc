#include "daemon/burst_memory.h"

#include "tests/test.h"

namespace mesh::daemon::burst_memory_test {

TEST_CASE("a burst is over when half of its connections have ended, once") {
  BurstEnd end;
  for (const std::size_t open : {0, 5'000, 20'000, 20'000, 10'000}) EXPECT_FALSE(end.is_over(open, 1000));
  EXPECT(end.is_over(9'000, 1000));
  EXPECT_FALSE(end.is_over(9'000, 1000));
  EXPECT_FALSE(end.is_over(4'500, 1000));
  EXPECT(end.is_over(0, 1000));
  EXPECT_FALSE(end.is_over(0, 1000));
  // What comes and goes all the time is no burst.
  for (const std::size_t open : {200, 3, 250, 0}) EXPECT_FALSE(end.is_over(open, 1000));
}

TEST_CASE("memory that has grown is given back, not too often, and not beside many connections") {
  BurstEnd end;
  const auto looks_until_over = [&](std::size_t open, std::size_t bytes) {
    std::size_t looks = 1;
    while (looks < 100 && !end.is_over(open, bytes)) ++looks;
    return looks;
  };
  EXPECT_FALSE(end.is_over(64, 1600));
  EXPECT_EQ(looks_until_over(64, 1701), kGrowthLooks - 1);
  EXPECT_EQ(looks_until_over(64, 1701), 100u);  // it was in use
  EXPECT_EQ(looks_until_over(64, 1800), 100u);
  EXPECT_EQ(looks_until_over(64, 1900), 1u);
  EXPECT_FALSE(end.is_over(64, 1600));
  EXPECT_EQ(looks_until_over(2000, 9000), 100u);
}

}  // namespace mesh::daemon::burst_memory_test
