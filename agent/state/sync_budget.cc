#include "agent/state/sync_budget.h"

#include <algorithm>

#include "agent/control.h"
#include "agent/state/sync.h"

namespace mesh::agent {
namespace {

static_assert(4 * std::max(kStatusRoundPause, kRegistrationRoundPause) <= kControlSyncWait,
              "a client that waits for the budget must still read its own write");

MonoTime take_or_wait(TokenBucket& bucket, MonoTime now, Duration cost) {
  return bucket.try_take(now, cost) ? now : bucket.ready_at(cost);
}

}  // namespace

MonoTime SyncBudget::admit(MonoTime now, const SyncPlan& plan, std::size_t node_count) {
  if (plan.adds_instance) return now;
  if (!plan.results_only) {
    const Duration pause = kRegistrationPausePerNode * static_cast<Duration::rep>(node_count);
    return take_or_wait(registrations_, now,
                        std::clamp(pause, kRegistrationRoundPauseMin, kRegistrationRoundPause));
  }
  bool paid = false;
  for (const model::Check& check : plan.registration->checks) {
    TokenBucket& own =
        checks_.try_emplace(check.check_id, kCheckChangeBurst * kCheckChangeRefill).first->second;
    paid = own.try_take(now, kCheckChangeRefill) || paid;
  }
  return paid ? now : take_or_wait(statuses_, now, kStatusRoundPause);
}

}  // namespace mesh::agent
