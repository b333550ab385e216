// Limits how often one agent writes to the catalog, so that a client in a loop cannot set the write rate of
// the cluster. A round that has to wait carries the latest state. No I/O; the agent loop.
//
// Each check has a few status changes of its own, so a check in a loop delays neither the failure of another
// check nor a deployment. Further changes share one budget. Registrations have a separate one.
#pragma once

#include <cstddef>
#include <map>
#include <string>

#include "base/time.h"
#include "base/token_bucket.h"
#include "model/names.h"

namespace mesh::agent {

struct SyncPlan;

// Status changes of one check that never wait, and the time in which it regains one.
inline constexpr int kCheckChangeBurst = 4;
inline constexpr Duration kCheckChangeRefill = minutes(1);
// Rounds of further status changes, of all checks together. Both pauses are far below kControlSyncWait, so a
// client that has to wait still reads its own write.
inline constexpr int kStatusRoundBurst = 100;
inline constexpr Duration kStatusRoundPause = milliseconds(500);
// Rounds that change or remove registrations. A new instance never waits: kLocalServicesMax bounds those.
// The pause is shorter, and the burst longer, in a small cluster, where a write reaches few hosts.
inline constexpr int kRegistrationRoundBurst = 1000;
inline constexpr Duration kRegistrationRoundPause = milliseconds(200);
inline constexpr Duration kRegistrationRoundPauseMin = milliseconds(20);
inline constexpr Duration kRegistrationPausePerNode = milliseconds(2);

class SyncBudget {
 public:
  // Pays for the round and returns `now`, or returns the later time at which the budget allows it.
  [[nodiscard]] MonoTime admit(MonoTime now, const SyncPlan& plan, std::size_t node_count);
  void forget(const std::string& check_id) { checks_.erase(check_id); }

 private:
  std::map<std::string, TokenBucket, model::NameLess> checks_;  // of the local checks that have changed
  TokenBucket statuses_{kStatusRoundBurst * kStatusRoundPause};
  TokenBucket registrations_{kRegistrationRoundBurst * kRegistrationRoundPause};
};

}  // namespace mesh::agent
