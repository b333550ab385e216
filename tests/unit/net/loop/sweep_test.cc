#include "net/loop/sweep.h"

#include <array>
#include <deque>
#include <map>
#include <memory>
#include <set>

#include "base/rng.h"
#include "net/loop/loop.h"
#include "tests/test.h"

namespace mesh::net::sweep_test {

constexpr MonoTime kStart = MonoTime{} + hours(1);

TEST_CASE("sweep time: a long delay ends on a whole second, and never late") {
  EXPECT(sweep_time(kStart, seconds(5)) == kStart + seconds(5));
  EXPECT(sweep_time(kStart + milliseconds(999), seconds(5)) == kStart + seconds(5));
  EXPECT(sweep_time(kStart + milliseconds(999), seconds(1)) == kStart + milliseconds(1999));
}

TEST_CASE("timer wheel: it takes deadlines from the next second up to about a minute") {
  TimerWheel wheel;
  TimerWheel::Entry entry;
  EXPECT_FALSE(wheel.schedule(entry, kStart + milliseconds(999), kStart));
  EXPECT(wheel.schedule(entry, kStart + seconds(1), kStart + milliseconds(999)));
  EXPECT(wheel.schedule(entry, kStart + milliseconds(63'999), kStart));
  EXPECT(wheel.next_deadline() == kStart + milliseconds(63'999));
  for (const MonoTime deadline : {kStart - seconds(1), kStart + seconds(64), kNever}) {
    EXPECT_FALSE(wheel.schedule(entry, deadline, kStart));
    EXPECT_FALSE(entry.is_scheduled());
    EXPECT(wheel.next_deadline() == kNever);
  }
}

TEST_CASE("timer wheel: after a long pause, a slot does not mix two seconds") {
  TimerWheel wheel;
  TimerWheel::Entry overdue;
  TimerWheel::Entry later;
  REQUIRE(wheel.schedule(overdue, kStart + seconds(1), kStart));
  const MonoTime now = kStart + seconds(60);
  EXPECT_FALSE(wheel.schedule(later, kStart + seconds(65), now));
  EXPECT(wheel.pop(now) == &overdue);
  EXPECT(wheel.schedule(later, kStart + seconds(65), now));
  EXPECT(wheel.pop(now) == nullptr);
}

TEST_CASE("timer wheel: under random changes, no entry is missed or returned before its second") {
  Rng rng(7);
  const auto up_to = [&rng](std::uint64_t millis) { return milliseconds(rng.below(millis)); };
  TimerWheel wheel;
  std::array<TimerWheel::Entry, 50> entries;
  std::map<const TimerWheel::Entry*, MonoTime> scheduled;
  MonoTime now = kStart;
  std::size_t popped = 0;
  for (int step = 0; step < 5'000; ++step) {
    TimerWheel::Entry& entry = entries[rng.below(entries.size())];
    const MonoTime deadline = now + up_to(step % 4 == 0 ? 80'000 : 6'000);
    scheduled.erase(&entry);
    if (wheel.schedule(entry, deadline, now)) scheduled[&entry] = deadline;
    now += up_to(step % 500 == 0 ? 200'000 : 100);
    while (const TimerWheel::Entry* due = wheel.pop(now)) {
      REQUIRE(scheduled.contains(due));
      REQUIRE(std::chrono::floor<seconds>(scheduled[due]) <= now);
      scheduled.erase(due);
      ++popped;
    }
    for (const auto& [waiting, time] : scheduled) REQUIRE(time >= wheel.next_deadline());
  }
  EXPECT_GT(popped, 1'000U);
}

TEST_CASE("sweep: timers of one second fire in few turns, and none early") {
  Loop loop("test");
  const MonoTime second = sweep_time(loop.now(), seconds(2));
  constexpr std::size_t kTimers = 2 * Sweep::kTimersPerTurnMax;
  std::deque<SweptTimer> timers;
  std::set<std::uint64_t> turns;
  std::size_t fired = 0;
  const auto on_fire = [&] {
    EXPECT(loop.now() >= second);
    turns.insert(loop.turn());
    ++fired;
  };
  for (std::size_t n = 0; n < kTimers; ++n) timers.emplace_back(loop, on_fire).start_at(second);

  SweptTimer stopped(loop, [] { FAIL("it was stopped"); });
  stopped.start_at(second);
  stopped.stop();
  SweptTimer postponed(loop, [] { FAIL("it was postponed"); });
  postponed.start_at(loop.now());
  postponed.start_at(second + hours(1));
  auto destroyed = std::make_unique<SweptTimer>(loop, [] { FAIL("it was destroyed"); });
  destroyed->start_at(second);
  destroyed.reset();
  std::unique_ptr<SweptTimer> last = std::make_unique<SweptTimer>(loop, [&] {
    EXPECT(loop.now() >= second + milliseconds(20));
    last.reset();
  });
  last->start_at(second + hours(1));
  last->start_at(second + milliseconds(20));

  REQUIRE(loop.run_until([&] { return fired == kTimers && last == nullptr; }, minutes(1)));
  EXPECT_LE(turns.size(), 3U);
  EXPECT(timers.front().deadline() == kNever);
}

}  // namespace mesh::net::sweep_test
