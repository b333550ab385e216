#include "net/loop/loop.h"

#include <sys/eventfd.h>

#include <csignal>
#include <vector>

#include "base/os/fd.h"
#include "base/os/thread.h"
#include "net/loop/readable.h"
#include "net/loop/signal.h"
#include "net/loop/timer.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::net::loop_test {

TEST_CASE("posted functions run on the loop's thread in order of arrival") {
  Loop loop("test");
  std::vector<int> order;
  bool on_thread = true;
  Thread thread = loop.start_thread().value();
  for (int n = 0; n < 100; ++n)
    loop.post([&order, &on_thread, &loop, n] {
      order.push_back(n);
      on_thread = on_thread && loop.on_thread();
    });
  loop.stop();
  thread.join();
  EXPECT_EQ(order.size(), 100u);
  EXPECT(on_thread);
  for (std::size_t n = 0; n < order.size(); ++n) EXPECT_EQ(order[n], static_cast<int>(n));
}

TEST_CASE("posting to a loop that is gone destroys the function uncalled") {
  LoopRef ref;
  bool called = false;
  auto witness = std::make_shared<int>(0);
  {
    Loop loop("short");
    ref = loop.ref();
    EXPECT(ref.post([witness, &called] { called = true; }));
  }
  EXPECT_FALSE(ref.post([witness, &called] { called = true; }));
  EXPECT_FALSE(called);
  EXPECT_EQ(witness.use_count(), 1);
}

TEST_CASE("a posted function runs before input that arrived after it") {
  Loop loop("test");
  const UniqueFd input(eventfd(0, EFD_NONBLOCK));
  std::string order;
  const auto watch = Readable::watch(loop, input.get(), [&] {
    eventfd_t count = 0;
    if (eventfd_read(input.get(), &count) == 0) order += " input";
  });
  REQUIRE(watch.ok());
  settle(loop);
  const auto post_then_send = [&] {
    loop.post([&] { order += "post"; });
    EXPECT_EQ(eventfd_write(input.get(), 1), 0);
  };
  const auto both_ran = [&] { return order.size() == std::string_view("post input").size(); };

  SUBCASE("while the loop is awake") {
    post_then_send();
    REQUIRE(wait_for(loop, both_ran));
  }
  SUBCASE("while the loop waits") {
    int looks = 0;  // the second one directly precedes the wait
    REQUIRE(wait_for(loop, [&] {
      if (++looks == 2) post_then_send();
      return both_ran();
    }));
  }
  EXPECT_EQ(order, "post input");
}

TEST_CASE("deferred work runs after the callback in progress and before the loop waits") {
  Loop loop("test");
  std::vector<int> order;
  loop.post([&] {
    loop.defer([&] {
      order.push_back(2);
      loop.defer([&] { order.push_back(3); });
    });
    order.push_back(1);
  });
  REQUIRE(wait_for(loop, [&] { return order.size() == 3; }));
  EXPECT_EQ(order, std::vector<int>({1, 2, 3}));
}

TEST_CASE("a loop that polls stays awake after a stream has read, and not before or for longer") {
  Loop loop("test");
  StreamPair pair(loop);
  const auto turns_while_silent = [&loop] {
    const std::uint64_t before = loop.turn();
    (void)loop.run_until([&] { return loop.turn() - before >= 100; }, milliseconds(20));
    return loop.turn() - before;
  };
  const auto read = [&] {
    pair.at_b.received.clear();
    pair.a->write("x");
    REQUIRE(wait_for(loop, [&] { return pair.at_b.received == "x"; }));
  };
  pair.b->resume_reading();
  loop.set_busy_poll(hours(1));
  EXPECT_LT(turns_while_silent(), 100);
  read();
  const std::uint64_t awake = loop.turn() + 1'000;
  EXPECT(wait_for(loop, [&] { return loop.turn() >= awake; }));
  loop.set_busy_poll(microseconds(1));
  read();
  EXPECT_LT(turns_while_silent(), 100);
}

TEST_CASE("run_until ends at once when a timer or deferred work was what it waited for") {
  Loop loop("test");
  const MonoTime start = loop.now();
  bool done = false;
  loop.defer([&] { done = true; });
  REQUIRE(wait_for(loop, [&] { return done; }));
  done = false;
  Timer timer(loop, [&] { loop.defer([&] { done = true; }); });
  timer.start_after({});
  REQUIRE(wait_for(loop, [&] { return done; }));
  EXPECT_LT(loop.now() - start, kTestPatience / 2);
}

TEST_CASE("run_until ends at its time") {
  Loop loop("test");
  EXPECT_FALSE(loop.run_until([] { return false; }, milliseconds(5)));
}

TEST_CASE("run_until does not wait for input if its time has run out before the turn begins") {
  Loop loop("test");
  bool waited = false;
  Timer next_event(loop, [&waited] { waited = true; });
  next_event.start_after(kTestPatience);
  EXPECT_FALSE(loop.run_until([] { return false; }, {}));
  EXPECT_FALSE(waited);
}

TEST_CASE("timers fire in order, never early, and not when stopped") {
  Loop loop("test");
  std::vector<int> order;
  const MonoTime begin = loop.now();
  Timer second(loop, [&] { order.push_back(2); });
  Timer first(loop, [&] { order.push_back(1); });
  Timer never(loop, [&] { order.push_back(3); });
  second.start_after(milliseconds(12));
  first.start_after(milliseconds(3));
  never.start_after(milliseconds(5));
  never.stop();
  REQUIRE(wait_for(loop, [&] { return order.size() == 2; }));
  EXPECT_GE((loop.now() - begin).count(), Duration(milliseconds(12)).count());
  EXPECT_EQ(order, std::vector<int>({1, 2}));
  EXPECT(never.deadline() == kNever);
}

TEST_CASE("a timer pushed back fires at the later time only") {
  Loop loop("test");
  int fired = 0;
  const MonoTime begin = loop.now();
  Timer timer(loop, [&] { ++fired; });
  timer.start_after(milliseconds(2));
  timer.start_after(milliseconds(15));
  REQUIRE(wait_for(loop, [&] { return fired > 0; }));
  EXPECT_GE((loop.now() - begin).count(), Duration(milliseconds(15)).count());
  settle(loop);
  EXPECT_EQ(fired, 1);
}

TEST_CASE("postponed short timers do not wake the loop at their former times") {
  Loop loop("test");
  constexpr int kTimers = 20;
  int fired = 0;
  const MonoTime begin = loop.now();
  std::vector<std::unique_ptr<Timer>> timers;
  for (int i = 0; i < kTimers; ++i) {
    timers.push_back(std::make_unique<Timer>(loop, [&] { ++fired; }));
    timers.back()->start_at(begin + milliseconds(5 * i));
    timers.back()->start_at(begin + milliseconds(200));
  }
  const std::uint64_t first_turn = loop.turn();
  REQUIRE(wait_for(loop, [&] { return fired == kTimers; }));
  EXPECT_LT(loop.turn() - first_turn, std::uint64_t{kTimers / 2});
}

TEST_CASE("a timer may destroy itself and may start again in its callback") {
  Loop loop("test");
  auto name = std::make_shared<int>(0);
  std::unique_ptr<Timer> once;
  once = std::make_unique<Timer>(loop, [&once, name] {
    once.reset();
    ++*name;  // what the callback captured is still there
  });
  once->start_after(milliseconds(1));
  int rounds = 0;
  Timer* again = nullptr;
  Timer repeating(loop, [&] {
    if (++rounds < 3) again->start_after(milliseconds(1));
  });
  again = &repeating;
  repeating.start_at(loop.now() - seconds(1));
  REQUIRE(wait_for(loop, [&] { return rounds == 3 && *name == 1; }));
  EXPECT_EQ(name.use_count(), 1);
}

TEST_CASE("timers that start themselves or each other at once leave room for what arrives") {
  Loop loop("test");
  int fired = 0;
  int fired_before_post = 0;
  Timer* next[3] = {};
  const auto go_on = [&](Timer* timer) {
    if (++fired < 1000) timer->start_at(loop.now() - seconds(1));
  };
  Timer own(loop, [&] { go_on(next[0]); });
  Timer ping(loop, [&] { go_on(next[2]); });
  Timer pong(loop, [&] { go_on(next[1]); });
  next[0] = &own;
  next[1] = &ping;
  next[2] = &pong;
  own.start_after({});
  ping.start_after({});
  Timer begin(loop, [&] { loop.post([&] { fired_before_post = fired; }); });
  begin.start_after({});
  REQUIRE(wait_for(loop, [&] { return fired >= 1000; }));
  EXPECT_GT(fired_before_post, 0);
  EXPECT_LT(fired_before_post, 10);
}

TEST_CASE("a timer that takes long and starts again for soon leaves room for what arrives") {
  Loop loop("test");
  int fired = 0;
  int fired_before_post = 0;
  Timer* next[2] = {};
  const auto work = [&](Timer* timer) {
    for (const MonoTime end = loop.now() + milliseconds(3); loop.now() < end;) {
    }
    if (++fired < 50) timer->start_after(milliseconds(1));
  };
  Timer one(loop, [&] { work(next[0]); });
  Timer other(loop, [&] { work(next[1]); });
  next[0] = &one;
  next[1] = &other;
  one.start_after({});
  other.start_after({});
  loop.post([&] { loop.post([&] { fired_before_post = fired; }); });
  REQUIRE(wait_for(loop, [&] { return fired >= 50; }));
  EXPECT_LT(fired_before_post, 10);
}

TEST_CASE("a signal reaches every watcher that still exists") {
  Loop loop("test");
  int heard = 0;
  auto one = std::make_unique<SignalWatcher>(loop, SIGUSR1, [&] { ++heard; });
  SignalWatcher two(loop, SIGUSR1, [&] { ++heard; });
  raise(SIGUSR1);
  REQUIRE(wait_for(loop, [&] { return heard == 2; }));
  one.reset();
  raise(SIGUSR1);
  REQUIRE(wait_for(loop, [&] { return heard == 3; }));
}

}  // namespace mesh::net::loop_test
