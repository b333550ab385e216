// One host's programs call a service, in virtual time: what each protection of the data plane is worth. The real cores decide:
// proxy::Candidates which instance is asked, proxy::RetryBudget whether a request is made again, proxy::AnswerTimes when it is made
// twice, proxy::Breaker whether it is made at all.
//
// Requests come by chance at an even rate (a Poisson process), whether or not earlier ones were answered. An instance works on so many at a
// time and puts the rest into a queue; it does not notice that its caller has given up. One seed is one run.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "agent/proxy/balancing/candidates.h"
#include "base/time.h"

namespace mesh::sim {

struct CalledInstance {
  Duration takes = milliseconds(10);  // for a request, on average (exponential)
  std::uint32_t at_a_time = 8;
  double fails = 0;                   // this share of requests, at once
  double stalls = 0;                  // this share of requests takes kStall longer
  bool silent = false;                // does not even connect: an attempt takes two seconds
  bool healthy = true;                // by its checks
};

inline constexpr Duration kStall = milliseconds(500);

struct CallPlan {
  std::vector<CalledInstance> instances = std::vector<CalledInstance>(5);
  double rate = 1000;                 // requests a second
  Duration lasts = seconds(60);
  Duration try_time_max = seconds(1); // for an instance to answer
  std::uint32_t retries = 0;
  bool budget = true;                 // for retries
  std::uint64_t clients = 0;          // each sticks to an instance, whatever its load; 0: nobody does
  std::optional<std::uint32_t> requests_max{};  // MaxConcurrentRequests
  bool adaptive = false;                        // Adaptive
  double low = 0;                               // this share of requests has low priority, and is not in the figures
  bool low_is_known = true;                     // to the caller's agent
  std::uint32_t hedge_percentile = 0;           // Hedge; 0: none
  MonoTime stops_at = kNever;         // all instances stand still
  Duration stops_for{};
  proxy::CandidateOptions candidates{};
  std::uint64_t seed = 1;
};

struct CallFigures {
  double answered = 0;  // percent of the requests, in time and well
  double refused = 0;   // likewise, at once, by a limit
  Duration p50{};       // of those that were answered
  Duration p99{};
  std::uint64_t asked = 0;  // requests that instances got, repeated ones included
};

[[nodiscard]] CallFigures run_calls(const CallPlan& plan);

}  // namespace mesh::sim
