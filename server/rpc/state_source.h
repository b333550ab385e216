// The replicated state and this server's Raft status, as one loop sees them. Code that only reads through
// this interface can run on the raft loop or on the rpc loop (server/frontend).
#pragma once

#include "server/fsm/state_machine.h"
#include "server/rpc/leader_calls.h"

namespace mesh::server {

struct RaftStatus {
  std::uint64_t applied = 0;  // the catalog has every change up to this index
  std::uint64_t term = 0;
  raft::ServerId leader = raft::kNoServer;
  bool state_lost = false;
  // RaftHost describes these.
  bool serves = false;
  bool far_behind = false;
  Duration leader_contact{};
  Duration state_age{};
};

class StateSource {
 public:
  StateSource() = default;
  virtual ~StateSource() = default;
  StateSource(const StateSource&) = delete;
  StateSource& operator=(const StateSource&) = delete;

  // Applies every change of the catalog and the members that this server has acknowledged. It notifies the
  // observers of the state, so they must not call it.
  virtual void catch_up() {}
  // Keys and sessions are current only after read(), and for as long as a read waits for a change.
  [[nodiscard]] virtual const State& state() const = 0;
  [[nodiscard]] virtual RaftStatus status() const = 0;
  // As LeaderCalls::read.
  virtual void read(model::ReadMode mode, MonoTime deadline, RaftHost::OnIndex on_index) = 0;
};

// For the raft loop.
class RaftSource final : public StateSource {
 public:
  RaftSource(const StateMachine& machine, const RaftHost& host, LeaderCalls& calls)
      : machine_(machine), host_(host), calls_(calls) {}

  [[nodiscard]] const State& state() const override { return machine_.state(); }
  [[nodiscard]] RaftStatus status() const override {
    const raft::Core& core = host_.core();
    return {.applied = std::max(core.applied().value(), state().catalog().index()),
            .term = core.term().value(),
            .leader = core.leader(),
            .state_lost = core.state_lost(),
            .serves = host_.serves(),
            .far_behind = host_.far_behind(),
            .leader_contact = host_.leader_contact(),
            .state_age = host_.state_age()};
  }
  void read(model::ReadMode mode, MonoTime deadline, RaftHost::OnIndex on_index) override {
    calls_.read(mode, deadline, std::move(on_index));
  }

 private:
  const StateMachine& machine_;
  const RaftHost& host_;
  LeaderCalls& calls_;
};

}  // namespace mesh::server
