// Adversary: watches the Raft messages of a run and injects faults at the moments when elections and log
// repair are most fragile. Faults at random times seldom hit those moments.
//
// It delays votes and repair messages by up to several election timeouts, and delivers old messages again
// while a server waits for new ones. Depending on the profile's focus, it also deposes leaders and restarts
// voters, or corrupts logs and interrupts their repair. One thread; its arguments must outlive it.
#pragma once

#include <deque>
#include <map>
#include <utility>

#include "base/rng.h"
#include "raft/message.h"
#include "tests/sim/faults.h"

namespace mesh::sim {

class Adversary {
 public:
  Adversary(EventQueue& queue, Network& network, FaultTarget& target, Rng rng, Focus focus)
      : queue_(queue), network_(network), target_(target), rng_(rng), focus_(focus) {}

  // No more faults. Messages that are still held back are lost.
  void stop() { focus_ = Focus::None; }

  // True if the adversary drops the message, or holds it back to send it later.
  [[nodiscard]] bool intercept(const raft::Message& message);
  void on_leader(HostId host);
  // The host, whose log is damaged, has stored entries.
  void on_repairing(HostId host);
  // The host has removed conflicting entries from its log.
  void on_truncated(HostId host);

 private:
  enum class Damage : std::uint8_t { None, Anywhere, LastTruncation };
  struct Archive {
    std::deque<raft::Message> messages;
    MonoTime sampled_at{};
  };

  void archive(const raft::Message& message);
  void replay(HostId from, HostId to);
  void send_later(const raft::Message& message, Duration delay_max);
  void disturb_election(const raft::Message& message);
  void disturb_repair(const raft::Message& message);
  [[nodiscard]] bool loses_final_ack(const raft::Message& message);
  void check_lease_promise(const raft::Message& message);
  void restart(HostId host, Damage damage = Damage::None);
  void isolate(HostId host);
  // Runs the action after a random delay, outside the current step of any server.
  void within(Duration delay_max, UniqueFunction<void()> action);
  [[nodiscard]] bool one_in(std::uint64_t n) { return rng_.below(n) == 0; }

  EventQueue& queue_;
  Network& network_;
  FaultTarget& target_;
  Rng rng_;
  Focus focus_;
  MonoTime next_replay_{};
  // By sender and receiver, then by message type and whether it refers to a repair.
  std::map<std::pair<HostId, HostId>, std::map<std::pair<std::size_t, bool>, Archive>> archives_;
  std::map<std::uint64_t, raft::Index> repair_ends_;  // by nonce
  std::map<HostId, MonoTime> promised_until_;  // a leader's lease relies on the host not voting before this
};

}  // namespace mesh::sim
