#include "agent/proxy/balancing/retry_policy.h"

#include "tests/test.h"

namespace mesh::proxy::retry_policy_test {

using enum RetryAction;
using Kind = Setback::Kind;
using Retry = RetryDecision::Retry;

constexpr bool kDelivered = true;
const RetryFacts kIdempotent{
    .idempotency = Idempotency::Idempotent, .has_alternative = true, .retries_max = 2};

RetryAction first_action(const Setback& setback, const RetryFacts& call) {
  return RetryPolicy().decide(setback, call).action;
}

TEST_CASE("a call that no instance has received moves without using a retry") {
  RetryPolicy policy;
  for (int n = 0; n < 5; ++n) {
    const RetryDecision decision = policy.decide({Kind::Unreachable}, {});
    EXPECT(decision.action == Move);
    EXPECT(decision.retry == Retry::None);
  }
  EXPECT(policy.decide({Kind::Busy}, {}).action == Postpone);
  for (const Kind kind : {Kind::Unreachable, Kind::Busy}) {
    EXPECT(first_action({kind}, {.replayable = false}) == Fail);
    EXPECT(first_action({kind}, {.out_of_time = true}) == Fail);
  }
}

TEST_CASE("a call that may have had an effect is never sent again unless it is idempotent") {
  RetryFacts call = kIdempotent;
  call.idempotency = Idempotency::None;
  for (const Kind kind : {Kind::Busy, Kind::Unreachable, Kind::Failed, Kind::Final, Kind::Exhausted})
    EXPECT(first_action({kind, kDelivered}, call) == Fail);
  EXPECT(first_action({Kind::Silent, kDelivered}, call) == Wait);
  EXPECT(first_action({Kind::Failed}, call) == Move);
  EXPECT(first_action({Kind::Final}, kIdempotent) == Fail);
}

TEST_CASE("each failure uses one retry") {
  RetryPolicy policy;
  for (const RetryAction expected : {Move, Move, Fail}) {
    const RetryDecision decision = policy.decide({Kind::Failed, kDelivered}, kIdempotent);
    EXPECT(decision.action == expected);
    EXPECT(decision.retry == (expected == Move ? Retry::Granted : Retry::None));
    policy.on_sent();
  }
}

TEST_CASE("an empty budget denies retries, but not moves") {
  RetryBudget budget;
  RetryFacts call = kIdempotent;
  call.now = MonoTime(seconds(1));
  call.budget = &budget;
  while (budget.take(call.now)) continue;
  const RetryDecision denied = RetryPolicy().decide({Kind::Failed, kDelivered}, call);
  EXPECT(denied.action == Fail);
  EXPECT(denied.retry == Retry::OverBudget);
  EXPECT(first_action({Kind::Silent, kDelivered}, call) == Wait);
  EXPECT(first_action({Kind::Unreachable}, call) == Move);
  call.now += seconds(1);
  EXPECT(first_action({Kind::Failed, kDelivered}, call) == Move);
  EXPECT(first_action({Kind::Failed, kDelivered}, call) == Fail);
}

TEST_CASE("a call leaves a silent instance only for another one") {
  EXPECT(first_action({Kind::Silent}, {}) == Wait);
  EXPECT(first_action({Kind::Silent}, {.out_of_time = true}) == Wait);
  EXPECT(first_action({Kind::Silent}, {.has_alternative = true}) == Postpone);
  EXPECT(first_action({Kind::Silent}, {.replayable = false, .has_alternative = true}) == Wait);
}

TEST_CASE("leaving a silent instance that may have a write is a retry, unlike leaving it with a read") {
  EXPECT(first_action({Kind::Silent, kDelivered},
                      {.idempotency = Idempotency::Safe, .has_alternative = true}) == Postpone);
  EXPECT(first_action({Kind::Silent, kDelivered},
                      {.idempotency = Idempotency::Idempotent, .has_alternative = true}) == Wait);
  const RetryDecision decision = RetryPolicy().decide({Kind::Silent, kDelivered}, kIdempotent);
  EXPECT(decision.action == Postpone);
  EXPECT(decision.retry == Retry::Granted);
}

TEST_CASE("a stale connection is replaced once") {
  RetryPolicy policy;
  const Setback stale{.kind = Kind::Failed, .delivered = true, .stale = true};
  EXPECT(policy.decide(stale, {.replayable = false}).action == Fail);
  EXPECT_FALSE(policy.has_repeated());
  EXPECT(policy.decide(stale, {.hedged = true}).action == Repeat);
  EXPECT(policy.has_repeated());
  EXPECT(policy.decide(stale, {}).action == Fail);
}

TEST_CASE("a hedged attempt takes over from one that has ended, without using a retry") {
  RetryFacts call = kIdempotent;
  call.hedged = true;
  for (const Kind kind : {Kind::Busy, Kind::Unreachable, Kind::Failed, Kind::Final, Kind::Exhausted}) {
    const RetryDecision decision = RetryPolicy().decide({kind, kDelivered}, call);
    EXPECT(decision.action == Yield);
    EXPECT(decision.retry == Retry::None);
  }
  EXPECT(first_action({Kind::Silent}, call) == Yield);
}

TEST_CASE("a new round uses one retry, which may be the one that found no other instance") {
  EXPECT(first_action({Kind::Exhausted}, {}) == Fail);
  RetryPolicy policy;
  EXPECT(policy.decide({Kind::Failed, kDelivered}, kIdempotent).action == Move);
  for (const Retry expected : {Retry::None, Retry::Granted}) {
    const RetryDecision decision = policy.decide({Kind::Exhausted}, kIdempotent);
    EXPECT(decision.action == Backoff);
    EXPECT(decision.retry == expected);
  }
  EXPECT(policy.decide({Kind::Exhausted}, kIdempotent).action == Fail);
}

TEST_CASE("the backoff doubles up to a second") {
  RetryPolicy policy;
  Rng rng(1);
  for (const int millis : {25, 50, 100, 200, 400, 800, 1000, 1000}) {
    REQUIRE(policy.decide({Kind::Exhausted}, {.retries_max = 10}).action == Backoff);
    const Duration pause = policy.backoff(rng);
    EXPECT(pause >= milliseconds(millis) / 2);
    EXPECT(pause <= milliseconds(millis));
  }
}

TEST_CASE("a call returns to an instance that was slow to accept, unless that would spin") {
  const ProxyLimits limits;
  EXPECT(setback_kind({}, limits) == Kind::Busy);
  EXPECT(setback_kind({.final = true, .lasted = limits.dial_time}, limits) == Kind::Unreachable);
  EXPECT(setback_kind({.told_to_wait = true, .lasted = limits.dial_time}, limits) == Kind::Busy);
  EXPECT(setback_kind({.told_to_wait = true}, limits) == Kind::Unreachable);
}

}  // namespace mesh::proxy::retry_policy_test
