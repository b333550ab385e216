// What the protections of the data plane are worth; docs/resilience.md has longer runs of the same.
#include "tests/sim/calls/calls.h"
#include "tests/sim/calls/shared_rate.h"

#include "tests/test.h"

namespace mesh::sim::calls_test {

CallPlan with(const CalledInstance& bad) {
  CallPlan plan;
  plan.lasts = seconds(30);
  plan.instances.front() = bad;
  return plan;
}

CallPlan unprotected(CallPlan plan) {
  plan.clients = std::uint64_t{1} << 40;
  plan.candidates.enforced_percent = 0;
  return plan;
}

TEST_CASE("one slow instance of five is not felt") {
  const CallPlan plan = with({.takes = milliseconds(100), .at_a_time = 32});
  const CallFigures without = run_calls(unprotected(plan));
  const CallFigures now = run_calls(plan);
  EXPECT_GT(without.p99, milliseconds(250));
  EXPECT_LT(now.p99, milliseconds(60));
  EXPECT_GT(now.answered, 99.9);
}

TEST_CASE("clients that stick to a slow instance are moved") {
  CallPlan plan = with({.takes = milliseconds(200)});
  plan.clients = 1000;
  CallPlan without = plan;
  without.candidates.enforced_percent = 0;
  EXPECT_GT(run_calls(plan).answered, run_calls(without).answered + 5);
}

TEST_CASE("an instance that fails at once costs less than one request in a thousand") {
  const CallPlan plan = with({.fails = 1});
  EXPECT_LT(run_calls(unprotected(plan)).answered, 81);
  EXPECT_GT(run_calls(plan).answered, 99.9);
}

TEST_CASE("after a standstill a service with limits is back, without them and without a budget for retries it stays down") {
  CallPlan plan;
  plan.instances.assign(5, {.takes = milliseconds(40)});
  plan.rate = 700;
  plan.lasts = seconds(40);
  plan.retries = 2;
  plan.stops_at = MonoTime{seconds(5)};
  plan.stops_for = seconds(5);
  plan.budget = false;
  const CallFigures without = run_calls(plan);
  plan.budget = true;
  plan.requests_max = 200;
  const CallFigures now = run_calls(plan);
  EXPECT_LT(without.answered, 50);
  EXPECT_GT(now.answered, 80);
}

TEST_CASE("hedging takes away most of what stalls of the instances cost") {
  CallPlan plan;
  plan.lasts = seconds(30);
  for (CalledInstance& one : plan.instances) one.stalls = 0.02;
  const CallFigures without = run_calls(plan);
  plan.hedge_percentile = 95;
  const CallFigures now = run_calls(plan);
  EXPECT_GT(without.p99, milliseconds(400));
  EXPECT_LT(now.p99, milliseconds(150));
  EXPECT_LT(now.asked, without.asked * 11 / 10);
}

TEST_CASE("a limit that adapts itself lets a service that gets too much answer what it can, and is not felt otherwise") {
  CallPlan plan;
  plan.instances.assign(5, {.takes = milliseconds(40)});
  plan.lasts = seconds(40);
  plan.rate = 1500;
  EXPECT_LT(run_calls(plan).answered, 30);
  plan.adaptive = true;
  const CallFigures now = run_calls(plan);
  EXPECT_GT(now.answered, 60);
  EXPECT_LT(now.p99, milliseconds(500));
  plan.rate = 700;
  EXPECT_GT(run_calls(plan).answered, 98);
}

TEST_CASE("a rate that instances share is kept to within a tenth, a few seconds after whatever happens") {
  RatePlan plan;
  plan.hosts.assign(10, {20, 20});
  plan.hosts[0] = {2000, 20};
  plan.hosts[1] = {20, 2000};
  plan.changes_at = MonoTime{seconds(20)};
  plan.lasts = seconds(40);
  const RateFigures moved = run_shared_rate(plan);
  EXPECT_GT(moved.before, 90);
  EXPECT_LT(moved.too_much, 40);
  EXPECT_LE(moved.settled, seconds(5));
  plan.changes_at = kNever;
  plan.leader_lost_at = MonoTime{seconds(20)};
  const RateFigures leader = run_shared_rate(plan);
  EXPECT_LT(leader.too_much, 15);
  EXPECT_LT(leader.too_little, 15);
  plan.leaderless = minutes(1);
  const RateFigures none = run_shared_rate(plan);
  EXPECT_LT(none.too_much, 15);
  EXPECT_LT(none.after, 40);  // its equal part, and what the others are asked for
}

TEST_CASE("under overload requests that matter are answered, once the others are known to have low priority") {
  CallPlan plan;
  plan.instances.assign(5, {.takes = milliseconds(40)});
  plan.rate = 1500;
  plan.lasts = seconds(10);
  plan.requests_max = 200;
  plan.low = 0.5;
  EXPECT_GT(run_calls(plan).answered, 99.9);
  plan.low_is_known = false;
  EXPECT_LT(run_calls(plan).answered, 75);
}

TEST_CASE("the same seed gives the same figures") {
  const CallPlan plan = with({.fails = 0.3});
  const CallFigures one = run_calls(plan);
  const CallFigures other = run_calls(plan);
  EXPECT_EQ(one.asked, other.asked);
  EXPECT_EQ(one.p99, other.p99);
}

}  // namespace mesh::sim::calls_test
