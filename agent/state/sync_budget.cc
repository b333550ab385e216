#include "agent/state/sync_budget.h"

#include <algorithm>

#include "agent/control.h"
#include "agent/state/sync.h"

namespace mesh::agent {
namespace {

static_assert(4 * std::max(kStatusRoundPause, kRegistrationRoundPause) <= kControlSyncWait,
              "a client that waits for the budget must still read its own write");

Duration registration_pause(std::size_t node_count) {
  return std::clamp(kRegistrationPausePerNode * static_cast<Duration::rep>(node_count),
                    kRegistrationRoundPauseMin, kRegistrationRoundPause);
}

}  // namespace

MonoTime SyncBudget::admit(MonoTime now, const SyncPlan& plan, const CheckIds& changed,
                           std::size_t node_count) {
  if (prepaid_rounds_ == 0) {
    if (const MonoTime allowed = pay(now, plan, changed, node_count); allowed > now) return allowed;
    prepaid_rounds_ = kBacklogRoundsMax;
  }
  const bool leaves_backlog = !plan.complete || plan.removals.size() == kSyncRemovalsMax;
  prepaid_rounds_ = leaves_backlog ? prepaid_rounds_ - 1 : 0;
  return now;
}

MonoTime SyncBudget::pay(MonoTime now, const SyncPlan& plan, const CheckIds& changed,
                         std::size_t node_count) {
  const bool has_free_change = std::any_of(changed.begin(), changed.end(), [&](const std::string& id) {
    return bucket_of(id).ready_at(kCheckChangeRefill) <= now;
  });
  TokenBucket& shared = plan.results_only ? statuses_ : registrations_;
  const Duration cost = plan.results_only ? kStatusRoundPause : registration_pause(node_count);
  const bool is_free = plan.removals.empty() && (has_free_change || plan.adds_instance);
  // A free change that meets removals falls back on the status budget, which a registration loop leaves full.
  const bool paid = is_free || shared.try_take(now, cost) ||
                    (has_free_change && statuses_.try_take(now, kStatusRoundPause));
  if (!paid) return shared.ready_at(cost);
  for (const std::string& id : changed) (void)bucket_of(id).try_take(now, kCheckChangeRefill);
  return now;
}

TokenBucket& SyncBudget::bucket_of(const std::string& check_id) {
  return checks_.try_emplace(check_id, kCheckChangeBurst * kCheckChangeRefill).first->second;
}

}  // namespace mesh::agent
