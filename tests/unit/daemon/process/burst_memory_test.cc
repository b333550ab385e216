#include "daemon/process/burst_memory.h"

#include <malloc.h>

#include <vector>

#include "base/os/thread.h"
#include "base/recycling.h"
#include "tests/test.h"

namespace mesh::daemon::burst_memory_test {

TEST_CASE("a burst is over when half of its connections have ended, once") {
  BurstEnd end;
  for (const std::size_t open : {0, 5'000, 20'000, 20'000, 10'000}) EXPECT_FALSE(end.is_over(open, kSmallBytes));
  EXPECT(end.is_over(9'000, kSmallBytes));
  EXPECT_FALSE(end.is_over(9'000, kSmallBytes));
  EXPECT_FALSE(end.is_over(4'500, kSmallBytes));
  EXPECT(end.is_over(0, kSmallBytes));
  EXPECT_FALSE(end.is_over(0, kSmallBytes));
  // What comes and goes all the time is no burst.
  for (const std::size_t open : {200, 3, 250, 0}) EXPECT_FALSE(end.is_over(open, kSmallBytes));
}

TEST_CASE("a small process gives memory back once a minute, a large one after bursts alone") {
  BurstEnd end;
  for (std::size_t look = 1; look <= 3 * kSmallLooks; ++look) EXPECT_EQ(end.is_over(64, kSmallBytes - 1), look % kSmallLooks == 0);
  for (std::size_t look = 1; look <= 3 * kSmallLooks; ++look) EXPECT_FALSE(end.is_over(64, kSmallBytes));
}

TEST_CASE("a small process gives memory back once it has stopped growing") {
  BurstEnd end;
  for (const std::size_t steps : {10, 12, 14}) EXPECT_FALSE(end.is_over(0, steps * kSmallGrowthBytes));
  EXPECT(end.is_over(0, 14 * kSmallGrowthBytes + 1));
  EXPECT_FALSE(end.is_over(0, 11 * kSmallGrowthBytes));
}

TEST_CASE("a large process gives memory back after a burst of streams on few connections") {
  BurstEnd end;
  for (const std::size_t bytes : {kSmallBytes / 3, 3 * kSmallBytes}) EXPECT_FALSE(end.is_over(2, bytes));
  EXPECT(end.is_over(2, 3 * kSmallBytes));
  for (std::size_t look = 1; look <= 6 * kSmallLooks; ++look)
    EXPECT_EQ(end.is_over(2, 3 * kSmallBytes), look == kSmallLooks || look == 3 * kSmallLooks);
}

// Allocates about 16 MiB, and frees its small blocks last. Returns how much stays resident after a trim.
std::size_t bytes_kept_after_burst() {
  constexpr std::size_t kBlocks = 512;
  std::vector<std::vector<char>> large(kBlocks), small(kBlocks);
  const std::size_t before = resident().anonymous_bytes;
  for (std::size_t n = 0; n < kBlocks; ++n) {
    large[n].resize(32 << 10, 'x');
    small[n].resize(48, 'x');
  }
  large.clear();
  small.clear();
  malloc_trim(0);
  return std::max(resident().anonymous_bytes, before) - before;
}

TEST_CASE("a thread's memory returns even if its small blocks are freed last") {
  if (!kRecyclingAvailable) return;  // sanitizers replace the allocator
  configure_allocator();
  auto segment = std::make_unique<std::string>(16 << 20, 'x');  // by default, it raises the thresholds
  REQUIRE_EQ(segment->find('y'), std::string::npos);
  segment.reset();
  std::size_t kept = SIZE_MAX;
  REQUIRE(Thread::start("burst", [&kept] { kept = bytes_kept_after_burst(); }).ok());
  EXPECT(kept < std::size_t{4} << 20);
}

}  // namespace mesh::daemon::burst_memory_test
