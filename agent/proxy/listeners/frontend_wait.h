// Holds a pod's connection while the snapshot is behind the scheduler. The pod's rules can redirect an
// address before the snapshot has its frontend, and a backend can be ready before the catalog lists it.
// Worker loop only.
#pragma once

#include <utility>

#include "agent/proxy/worker_context.h"
#include "net/loop/timer.h"

namespace mesh::proxy {

inline constexpr Duration kFrontendWaitMax = seconds(3);
inline constexpr Duration kFrontendRetryInterval = milliseconds(20);

// Counts as a pending connection of the caller. Destroying it cancels the retry.
class FrontendWait {
 public:
  FrontendWait(WorkerContext& worker, std::string caller)
      : worker_(worker),
        party_{std::move(caller), "unknown backends"},
        admitted_(worker.admission().begin_setup(party_).ok()),
        deadline_(worker.loop().now() + kFrontendWaitMax),
        timer_(worker.loop(), [this] { std::exchange(retry_, nullptr)(); }) {}
  ~FrontendWait() {
    if (admitted_) worker_.admission().end_setup(party_);
  }
  FrontendWait(const FrontendWait&) = delete;
  FrontendWait& operator=(const FrontendWait&) = delete;

  // Returns false if the time is over or too many connections wait. `retry` may destroy this object.
  [[nodiscard]] bool retry_later(UniqueFunction<void()> retry) {
    if (!admitted_ || worker_.loop().now() >= deadline_) return false;
    retry_ = std::move(retry);
    timer_.start_after(kFrontendRetryInterval);
    return true;
  }

 private:
  WorkerContext& worker_;
  Party party_;
  bool admitted_;
  MonoTime deadline_;
  UniqueFunction<void()> retry_;
  net::Timer timer_;
};

}  // namespace mesh::proxy
