#include "agent/proxy/balancing/retry_policy.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"

namespace mesh::proxy {
namespace {

constexpr Duration kBackoffMin = milliseconds(25);  // doubles with each retry
constexpr Duration kBackoffMax = seconds(1);
constexpr std::uint32_t kBackoffDoublingsMax = 6;

}  // namespace

// Agents before 0.4.0 return the call even if they are told to wait. Repeating the attempt then has the same
// effect as waiting, unless they return it at once.
Setback::Kind setback_kind(const AcceptTimeout& timeout, const ProxyLimits& limits) {
  const bool would_spin = timeout.told_to_wait && timeout.lasted < limits.dial_time / 2;
  return timeout.final || would_spin ? Setback::Kind::Unreachable : Setback::Kind::Busy;
}

RetryDecision RetryPolicy::decide(const Setback& setback, const RetryFacts& call) {
  using enum RetryAction;
  using Kind = Setback::Kind;
  if (setback.stale && call.replayable && !std::exchange(repeated_, !MESH_MUTANT(ProxyRepeatsUnlimited)))
    return {Repeat};
  const bool may_resend = call.replayable && (!setback.delivered || call.idempotency != Idempotency::None);

  if (setback.kind == Kind::Silent) {
    if (!may_resend || !call.has_alternative) return {Wait};  // as on a direct connection
    const RetryAction leave = call.hedged ? Yield : Postpone;
    // The first copy may still arrive, even after later writes, so sending a write again is a retry.
    if (!setback.delivered || call.idempotency == Idempotency::Safe) return {leave};
    return take_retry(call, leave, Wait);
  }

  if (call.hedged) return {Yield};
  if (setback.kind == Kind::Final || !may_resend) return {Fail};
  if (setback.kind == Kind::Failed) return take_retry(call, Move, Fail);
  if (setback.kind == Kind::Exhausted) {
    const RetryDecision decision =
        has_unused_retry_ ? RetryDecision{Backoff} : take_retry(call, Backoff, Fail);
    has_unused_retry_ = false;
    return decision;
  }
  if (call.out_of_time) return {Fail};
  return {setback.kind == Kind::Busy ? Postpone : Move};
}

RetryDecision RetryPolicy::take_retry(const RetryFacts& call, RetryAction granted, RetryAction denied) {
  if (MESH_MUTANT(ProxyOneRetryTooMany) ? retries_ > call.retries_max : retries_ >= call.retries_max)
    return {denied};
  if (call.budget != nullptr && !call.budget->take(call.now))
    return {denied, RetryDecision::Retry::OverBudget};
  ++retries_;
  has_unused_retry_ = true;
  return {granted, RetryDecision::Retry::Granted};
}

Duration RetryPolicy::backoff(Rng& rng) const {
  const Duration pause =
      std::min<Duration>(kBackoffMin * (1 << std::min(retries_ - 1, kBackoffDoublingsMax)), kBackoffMax);
  return rng.between(pause / 2, pause);
}

}  // namespace mesh::proxy
