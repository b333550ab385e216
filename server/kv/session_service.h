// SessionService: the leader's duty to sessions: it renews them (the Renew call, which writes nothing) and proposes the end of
// those whose time is over, and of delays on keys (server/kv/session_timers.h). docs/internals/decisions/sessions.md says why so.
//
// A renewal is a default read first, by the leader's lease or a quorum's answer: who leads next counts from a later moment on.
//
// Thread: the raft loop. Everything that it is given outlives it. Limits: one command at a time, kSessionEndsMax sessions in it.
#pragma once

#include "base/telemetry/metrics.h"
#include "model/rpc/protocol.h"
#include "net/loop/pause_watch.h"
#include "net/loop/timer.h"
#include "net/socket/port_probe.h"
#include "server/membership/health_duty.h"
#include "server/rpc/service_parts.h"
#include "server/kv/session_timers.h"

namespace mesh::server {

class SessionService final : public Service {
 public:
  static constexpr Duration kRetry = seconds(1);  // after a command that failed
  // A silent node's gossip port is probed, because a reset proves that its agent is gone. A few firewalls send
  // one too, so the first probe waits until that agent must have noticed the loss of its server connection.
  static constexpr Duration kProbeAfter = seconds(5);
  static constexpr Duration kProbeInterval = seconds(1);
  static constexpr std::size_t kProbesMax = 64;  // the other nodes wait for the timeout

  SessionService(ServiceParts parts, Duration silence_timeout, const HealthDuty::Addresses& failed_members);

  void serve(RpcService& rpc) override;
  void on_role() override;
  void on_changes(const model::ChangeSet& changes) override;
  void on_loaded() override;

 private:
  [[nodiscard]] Result<model::SessionRenewResponse> renew(Request<model::SessionRenewRequest>& request);
  void look();
  void on_result(const Status& status, std::size_t ended);
  void begin();
  void schedule();
  void probe_silent_nodes();

  ServiceParts parts_;
  SessionTimers timers_;
  const HealthDuty::Addresses& failed_members_;
  std::map<model::NodeId, net::PortProbe> probes_;
  bool leads_ = false;
  std::uint64_t term_ = 0;  // what was proposed in an earlier one is not listened to
  Gauge sessions_;
  Counter expired_;
  net::PauseWatch pauses_;
  MonoTime excused_until_ = kNever;  // bounds the postponement on a server that stalls all the time
  net::Timer timer_;
  net::Timer probe_timer_;
};

}  // namespace mesh::server
