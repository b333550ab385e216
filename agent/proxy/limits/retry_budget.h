// RetryBudget: how many requests to a service may be made again, so that retries do not multiply the load of one that is failing: one
// for every five requests, and one a second beside. What is not used is kept for later, within bounds. As RetryBudget of Finagle
// (twitter/finagle: finagle-core/src/main/scala/com/twitter/finagle/service/RetryBudget.scala).
//
// A core: time is an argument. One thread.
#pragma once

#include <algorithm>
#include <chrono>

#include "base/time.h"

namespace mesh::proxy {

class RetryBudget {
 public:
  static constexpr double kShare = 0.2;   // of requests
  static constexpr double kPerSecond = 1;
  static constexpr double kKeptMax = 100;

  // A request was made, for the first time.
  void request() { save(kShare); }
  // False: not now.
  [[nodiscard]] bool take(MonoTime now) {
    if (counted_until_ != MonoTime{}) save(std::chrono::duration<double>(now - counted_until_).count() * kPerSecond);
    counted_until_ = now;
    if (kept_ < 1) return false;
    kept_ -= 1;
    return true;
  }

 private:
  void save(double retries) { kept_ = std::min(kept_ + retries, kKeptMax); }

  double kept_ = 10;
  MonoTime counted_until_{};
};

}  // namespace mesh::proxy
