// ClusterClock: the servers' agreed time (clock_survey.h), which dates every command and certificate.
//
// Every server polls the clocks of the others. The leader also hands over if its own clock is wrong, and
// lowers a command time that is in the future: finally if the agreed time is confirmed, otherwise
// provisionally.
//
// Thread: the raft loop. The parts outlive it. Destroying it drops the completions of held proposals.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "model/rpc/command.h"
#include "net/loop/timer.h"
#include "server/clock/clock_survey.h"
#include "server/consensus/raft_host.h"
#include "server/consensus/rpc_transport.h"
#include "server/fsm/state_machine.h"

namespace mesh::server {

inline constexpr Duration kClockPollInterval = seconds(2);
// A new leader holds proposals for at most this long, until it has seen another server's clock.
inline constexpr Duration kClockWaitMax = seconds(1);

class ClusterClock {
 public:
  struct Parts {
    net::Loop& loop;
    RaftHost& host;
    const StateMachine& machine;
    RpcTransport& transport;
  };
  explicit ClusterClock(Parts parts);

  [[nodiscard]] WallTime now() const { return survey_.agreed(read()); }
  // How far a server's clock is ahead of now(); absent if it is right or unknown.
  [[nodiscard]] std::optional<Duration> error_of(raft::ServerId server) const;

  // Adds the level, the time and random bytes to a validated command and proposes it.
  void propose(model::Command command, RaftHost::OnResult on_result);
  void on_role();

 private:
  struct Poll {
    std::unique_ptr<net::RpcCall> call;
    bool pending = false;
  };

  [[nodiscard]] ClockSurvey::Reading read() const;
  [[nodiscard]] std::vector<raft::ServerId> other_servers() const;
  [[nodiscard]] bool is_waiting() const;
  [[nodiscard]] bool may_reset() const;
  void on_timer();
  void poll(raft::ServerId server);
  void on_status(raft::ServerId server, MonoTime asked, const Result<Bytes>& reply);
  void release();
  void submit(model::Command command, RaftHost::OnResult on_result);
  void lower_provisionally();
  void reset_if_confirmed();
  void hand_over_if_wrong();

  Parts parts_;
  ClockSurvey survey_;
  std::map<raft::ServerId, Poll> polls_;
  std::vector<std::pair<model::Command, RaftHost::OnResult>> held_;
  MonoTime wait_until_{};
  bool lowering_ = false;      // a provisional reset is in flight
  int polls_time_ahead_ = 0;   // consecutive polls that confirmed a command time in the future
  int polls_clock_wrong_ = 0;  // consecutive polls that found this server's clock wrong
  net::Timer timer_;
};

}  // namespace mesh::server
