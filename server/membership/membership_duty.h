// MembershipDuty: the leader's duty to keep Raft's configuration in line with the servers of the catalog
// (server/membership/membership_plan.h decides) and the command level with their releases (server/state/levels.h), and the first half of a
// server's end, for whoever asks for it: Raft lets it go.
//
// Thread: the raft loop. It looks every kLookEvery while this server leads, or less often if it is the only server.
// Each step is logged; meshd_raft_membership_changes_total counts them.
// meshd_raft_voters and meshd_raft_learners show the configuration of a leader.
#pragma once

#include <list>
#include <memory>
#include <string>

#include "base/backoff.h"
#include "base/function.h"
#include "base/telemetry/info_series.h"
#include "base/telemetry/metrics.h"
#include "base/result.h"
#include "net/loop/timer.h"
#include "server/membership/membership_plan.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

class MembershipDuty final : public Service {
 public:
  static constexpr Duration kLookEvery = milliseconds(100);
  static constexpr std::size_t kRemovalsMax = 64;  // waited for
  static constexpr Duration kHandOverPause = seconds(1);  // after a hand-over that came to nothing; doubles up to the maximum
  static constexpr Duration kHandOverPauseMax = seconds(30);

  // `automatic`: ServerOptions::keeps_membership.
  MembershipDuty(ServiceParts parts, const MembershipOptions& options, bool automatic);

  void on_role() override;
  void on_changes(const model::ChangeSet& changes) override;
  void on_loaded() override;

  // A server is on its way out, and not taken in again, for as long as this lives.
  using Leaving = std::shared_ptr<const raft::ServerId>;

  // Whether the server may be taken out of the cluster now. Errors: Unavailable (this server does not lead, or another one
  // is leaving), Precondition (the last one; no majority without it), Overloaded.
  [[nodiscard]] Status check_removal(raft::ServerId server) const;
  // Fires when Raft has let the server go, and that is committed: its row may go now. Errors: Unavailable (leadership
  // ended), Timeout; the server stays then, or is taken in again. REQUIRES check_removal.
  void take_out(raft::ServerId server, MonoTime deadline, UniqueFunction<void(Result<Leaving>)> done);

  // As the leader sees it; REQUIRES that this server leads.
  [[nodiscard]] MembershipView view() const;

 private:
  struct Removal {
    Leaving server;
    MonoTime deadline;
    UniqueFunction<void(Result<Leaving>)> done;
  };

  void look();
  void carry_out(const MembershipStep& step);
  void raise_level(const MembershipView& view);
  void hand_over();
  void on_handed_over(const Status& status);
  void answer_removals();
  void tell_held_back(const std::string& why);

  ServiceParts parts_;
  MembershipOptions options_;
  bool automatic_;
  MembershipPlan plan_;
  std::list<Removal> removals_;
  std::weak_ptr<const raft::ServerId> leaving_;
  bool under_way_ = false;
  bool raising_ = false;
  MonoTime led_since_{};
  Backoff hand_over_backoff_{kHandOverPause, kHandOverPauseMax};
  MonoTime hand_over_after_{};
  std::string held_back_;  // as it was logged last
  Gauge voters_;
  Gauge learners_;
  CounterFamily changes_;
  InfoSeries names_;
  net::Timer timer_;
};

}  // namespace mesh::server
