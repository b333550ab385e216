// Limits how often one agent writes to the catalog, so that a client in a loop cannot set the write rate of
// the cluster. A round that has to wait carries the latest state. No I/O; the agent loop.
//
// Each check has a few free status changes, which pay for the whole round, so a client in a loop does not
// delay the failure of another check. Further changes share one budget. Registrations, including drains and
// maintenance, have a separate one.
//
// A round with removals is never free. Each new instance or check brings free rounds, so a loop that could
// also remove them for free would have no limit.
#pragma once

#include <cstddef>
#include <map>
#include <set>
#include <string>

#include "base/time.h"
#include "base/token_bucket.h"
#include "model/names.h"

namespace mesh::agent {

struct SyncPlan;

// Free status changes of one check, and the time in which it regains one.
inline constexpr int kCheckChangeBurst = 4;
inline constexpr Duration kCheckChangeRefill = minutes(1);
// Rounds of further status changes, of all checks together. Both pauses are far below kControlSyncWait, so a
// client that has to wait still reads its own write.
inline constexpr int kStatusRoundBurst = 100;
inline constexpr Duration kStatusRoundPause = milliseconds(500);
// Rounds that change or remove registrations. A new instance is free: kLocalServicesMax bounds those.
// The pause is shorter, and the burst longer, in a small cluster, where a write reaches few hosts.
inline constexpr int kRegistrationRoundBurst = 1000;
inline constexpr Duration kRegistrationRoundPause = milliseconds(200);
inline constexpr Duration kRegistrationRoundPauseMin = milliseconds(20);
inline constexpr Duration kRegistrationPausePerNode = milliseconds(2);
// Rounds that one payment covers, if each leaves rows for the next.
inline constexpr int kBacklogRoundsMax = 16;

class SyncBudget {
 public:
  using CheckIds = std::set<std::string, model::NameLess>;

  // Pays for the round and returns `now`, or returns the later time at which the budget allows it.
  // `changed` has every check with a new result, including those that a later round of the sweep will carry.
  [[nodiscard]] MonoTime admit(MonoTime now, const SyncPlan& plan, const CheckIds& changed,
                               std::size_t node_count);
  void forget(const std::string& check_id) { checks_.erase(check_id); }

 private:
  [[nodiscard]] MonoTime pay(MonoTime now, const SyncPlan& plan, const CheckIds& changed,
                             std::size_t node_count);
  [[nodiscard]] TokenBucket& bucket_of(const std::string& check_id);

  int prepaid_rounds_ = 0;
  std::map<std::string, TokenBucket, model::NameLess> checks_;  // of the local checks that have changed
  TokenBucket statuses_{kStatusRoundBurst * kStatusRoundPause};
  TokenBucket registrations_{kRegistrationRoundBurst * kRegistrationRoundPause};
};

}  // namespace mesh::agent
