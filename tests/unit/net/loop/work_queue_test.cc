#include "net/loop/work_queue.h"

#include <atomic>
#include <list>
#include <numeric>

#include "base/backoff.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::net::work_queue_test {

// Holds up a queue, as a stalled disk would.
class Stall {
 public:
  explicit Stall(WorkQueue& queue) {
    queue.run(
        [state = state_] {
          state->entered = true;
          state->entered.notify_all();
          state->released.wait(false);
          return true;
        },
        [](bool) {});
    state_->entered.wait(false);
  }
  ~Stall() { release(); }
  Stall(const Stall&) = delete;
  Stall& operator=(const Stall&) = delete;

  void release() {
    state_->released = true;
    state_->released.notify_all();
  }

 private:
  struct State {
    std::atomic<bool> entered{false};
    std::atomic<bool> released{false};
  };
  std::shared_ptr<State> state_ = std::make_shared<State>();
};

TEST_CASE("any number of own jobs run in order, off the loop, after a stall") {
  for (const std::size_t window : {1U, 64U}) {
    Loop loop("test");
    settle(loop);
    WorkQueue queue(loop.ref(), WorkerPool::blocking(), {.window = window});
    Stall stall(queue);
    std::vector<int> expected(3000);
    std::iota(expected.begin(), expected.end(), 0);
    std::vector<int> results;
    for (const int number : expected)
      queue.run([&loop, number] { return loop.on_thread() ? -1 : number; },
                [&results](int result) { results.push_back(result); });
    stall.release();
    REQUIRE(loop.run_until([&] { return results.size() == expected.size(); }, seconds(120)));
    EXPECT(results == expected);
  }
}

TEST_CASE("clients take turns, and one that fills its share leaves room for the others") {
  Loop loop("test");
  WorkQueue queue(loop.ref(), WorkerPool::cpu(), {.what = "listings", .capacity = 8});
  Stall stall(queue);
  std::string order;
  const auto submit = [&](const std::string& client) -> Status {
    MESH_TRY(ticket, queue.reserve(client));
    queue.submit(
        std::move(ticket), [client] { return client; }, [&order](const std::string& by) { order += by; });
    return {};
  };
  for (int i = 0; i < 4; ++i) REQUIRE(submit("a").ok());
  const Status rejected = submit("a");
  REQUIRE_EQ(outcome_of(rejected), Code::Overloaded);
  EXPECT_EQ(rejected.error().message, "too many listings from a; retry later");
  REQUIRE(submit("b").ok());
  REQUIRE(submit("b").ok());
  stall.release();
  REQUIRE(wait_for(loop, [&] { return order.size() == 6; }));
  EXPECT_EQ(order, "ababaa");
  EXPECT(submit("a").ok());
}

TEST_CASE("a client may exceed its share with one large job, and a dropped ticket frees its place") {
  Loop loop("test");
  WorkQueue queue(loop.ref(), WorkerPool::cpu(), {.capacity = 100});
  std::optional large = queue.reserve("west", 60);
  EXPECT(large->ok());
  EXPECT_EQ(outcome_of(queue.reserve("west")), Code::Overloaded);
  EXPECT(queue.reserve("north", 10).ok());
  large.reset();
  EXPECT(queue.reserve("west").ok());
}

TEST_CASE("a job is prepared after the previous result was handled, and can be cancelled then") {
  Loop loop("test");
  WorkQueue queue(loop.ref(), WorkerPool::cpu(), {.capacity = 8});
  std::string steps;
  for (const char name : {'a', 'b', 'c'})
    queue.submit(
        queue.reserve("client").value(), [name] { return name; }, [&steps](char done) { steps += done; },
        [&steps, name] {
          steps += '?';
          return name != 'b';
        });
  REQUIRE(wait_for(loop, [&] { return steps.ends_with('c'); }));
  EXPECT_EQ(steps, "?a??c");
}

TEST_CASE("only the latest waiting job of a key runs") {
  Loop loop("test");
  WorkQueue queue(loop.ref(), WorkerPool::blocking());
  Stall stall(queue);
  std::vector<int> saved;
  for (int version = 0; version < 100; ++version)
    queue.run_latest(
        version % 2 == 0 ? "even" : "odd", [version] { return version; },
        [&saved](int done) { saved.push_back(done); });
  stall.release();
  REQUIRE(wait_for(loop, [&] { return saved.size() == 2; }));
  EXPECT(saved == std::vector{98, 99});
}

TEST_CASE("destroying a queue finishes its own jobs, cancels clients' jobs and drops all continuations") {
  Loop loop("test");
  std::string ran;
  int continued = 0;
  const auto count = [&continued](std::size_t) { ++continued; };
  {
    WorkQueue queue(loop.ref(), WorkerPool::blocking(), {.capacity = 8});
    const auto job = [&ran](char name) { return [&ran, name] { return (ran += name).size(); }; };
    queue.run(job('1'), count);
    queue.submit(queue.reserve("client").value(), job('x'), count);
    queue.run(job('2'), count);
  }
  settle(loop);
  EXPECT_EQ(ran, "12");
  EXPECT_EQ(continued, 0);
}

TEST_CASE("a continuation may destroy its queue") {
  Loop loop("test");
  auto queue = std::make_unique<WorkQueue>(loop.ref(), WorkerPool::cpu(), WorkQueueOptions{.window = 8});
  int continued = 0;
  for (int i = 0; i < 8; ++i)
    queue->run([] { return true; },
               [&](bool) {
                 ++continued;
                 queue.reset();
               });
  REQUIRE(wait_for(loop, [&] { return queue == nullptr; }));
  settle(loop);
  EXPECT_EQ(continued, 1);
}

TEST_CASE("stalled queues do not delay another one") {
  Loop loop("test");
  std::list<WorkQueue> queues;
  std::list<Stall> stalls;
  for (int i = 0; i < 20; ++i) stalls.emplace_back(queues.emplace_back(loop.ref(), WorkerPool::blocking()));
  bool done = false;
  queues.emplace_back(loop.ref(), WorkerPool::blocking())
      .run([] { return true; }, [&](bool) { done = true; });
  EXPECT(wait_for(loop, [&] { return done; }));
}

TEST_CASE("a backoff doubles up to its limit and starts again after a success") {
  Backoff backoff(seconds(1), seconds(5));
  EXPECT_FALSE(backoff.is_failing());
  for (const int expected : {1, 2, 4, 5, 5}) EXPECT(backoff.next() == seconds(expected));
  EXPECT(backoff.is_failing());
  backoff.reset();
  EXPECT(backoff.next() == seconds(1));
}

TEST_CASE("a jittered backoff waits between half of the delay and all of it") {
  Backoff backoff(seconds(2), seconds(8));
  Rng rng(1);
  Rng same(1);
  for (const int delay : {2, 4, 8, 8})
    EXPECT(backoff.next_jittered(rng) == same.between(seconds(delay / 2), seconds(delay)));
}

}  // namespace mesh::net::work_queue_test
