// Decides whether a request or connection whose attempt went wrong waits, is repeated, moves to another
// instance or fails. HTTP and TCP share it. Each call has its own, and carries out the decisions.
//
// An instance that cannot be reached costs the call nothing. One that fails it costs a retry, and so does a
// round in which no instance could be reached. What may do harm twice is delivered once (RFC 9110 section
// 9.2.2).
//
// A core: time is an argument. One thread.
#pragma once

#include <cstdint>

#include "agent/proxy/limits/proxy_limits.h"
#include "agent/proxy/limits/retry_budget.h"
#include "base/rng.h"

namespace mesh::proxy {

// What went wrong with an attempt.
struct Setback {
  enum class Kind : std::uint8_t {
    Silent,       // the attempt is still open, but its instance does not respond
    Busy,         // the instance did not accept the call in time, but may if it gets longer
    Unreachable,  // it did not take the call, and waiting would not help
    Failed,       // it took the call, and failed
    Final,        // another attempt would not help, or is not wanted
    Exhausted,    // every instance has been tried
  };

  Kind kind;
  bool delivered = false;  // the call may have had an effect
  bool stale = false;      // the connection was already closing, so a new one may work
};

// An instance's agent has reported that its application does not accept connections.
struct AcceptTimeout {
  bool final = false;         // the agent waited as long as it may
  bool told_to_wait = false;  // the attempt said that there is no other instance
  Duration lasted{};
};
[[nodiscard]] Setback::Kind setback_kind(const AcceptTimeout& timeout, const ProxyLimits& limits);

enum class Idempotency : std::uint8_t {
  None,
  Idempotent,  // a second copy does no harm
  Safe,        // not even one that arrives late
};

// The state of the call at the time of a setback.
struct RetryFacts {
  MonoTime now{};
  Idempotency idempotency = Idempotency::None;
  bool replayable = true;        // all that was sent can be sent again
  bool out_of_time = false;      // for reaching an instance
  bool has_alternative = false;  // a healthy instance would be next; needed only for Silent
  bool hedged = false;           // another attempt is open, and its response would count
  std::uint32_t retries_max = 0;
  RetryBudget* budget = nullptr;  // null: retries are free
};

enum class RetryAction : std::uint8_t {
  Wait,      // keep the attempt
  Repeat,    // on a new connection, without counting it against the instance
  Yield,     // to the hedged attempt
  Move,      // to another instance
  Postpone,  // likewise, but return to this one if no other takes the call
  Backoff,   // pause for backoff(), and try all instances again
  Fail,
};

struct RetryDecision {
  RetryAction action = RetryAction::Fail;
  enum class Retry : std::uint8_t { None, Granted, OverBudget } retry = Retry::None;  // for metrics
};

class RetryPolicy {
 public:
  [[nodiscard]] RetryDecision decide(const Setback& setback, const RetryFacts& call);
  // An attempt has been sent, which uses the retry that was granted for it.
  void on_sent() { has_unused_retry_ = false; }
  // REQUIRES a decision of Backoff.
  [[nodiscard]] Duration backoff(Rng& rng) const;
  [[nodiscard]] bool has_repeated() const { return repeated_; }

 private:
  [[nodiscard]] RetryDecision take_retry(const RetryFacts& call, RetryAction granted, RetryAction denied);

  std::uint32_t retries_ = 0;
  bool has_unused_retry_ = false;
  bool repeated_ = false;
};

}  // namespace mesh::proxy
