// SessionTimers: what a leader counts down: the time to live of sessions, and the delay on keys that ended ones have held. Pure: no
// clock, no I/O; the driver is SessionService.
//
// Nothing is over early. A session ends no sooner than its TTL after it was last renewed and, while somebody leads, soon after
// twice that, or once its node's `serfHealth` has reported silence for the silence timeout.
// A new leader does not know of renewals: it counts everything anew.
//
//   lead() -> on_changes() keeps up with the state -> due() gives a command -> it is applied, or not -> settled()
//
// Thread: one. Cost of lead: O(n log n) of sessions and delays; else O(log n) for each that changes.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "base/silence.h"
#include "base/time.h"
#include "model/rpc/command.h"
#include "server/state/state.h"

namespace mesh::server {

class SessionTimers {
 public:
  static constexpr int kGrace = 2;  // times the TTL: for the way of a renewal, and the pauses of its sender

  SessionTimers() = default;
  explicit SessionTimers(Duration silence_timeout) : silence_timeout_(silence_timeout) {}

  void lead(MonoTime now, const State& state);
  void stop() { *this = SessionTimers(silence_timeout_); }
  // REQUIRES lead(). `state`: with the changes.
  void on_changes(MonoTime now, const model::ChangeSet& changes, const State& state);

  // False: its end is under way, and nobody knows yet what comes of that. REQUIRES the session in the state.
  [[nodiscard]] bool renew(MonoTime now, const model::Session& session);

  [[nodiscard]] bool has_silent() const { return silent_.first() != kNever; }
  // The sessions whose node has been silent for at least `time`.
  [[nodiscard]] std::vector<Bytes> silent_for(MonoTime now, Duration time) const {
    return silent_.over(now + silence_timeout_ - time, SIZE_MAX);
  }
  // The node's agent is known to be gone, so its silent sessions are due.
  void on_agent_gone(MonoTime now, const model::NodeId& node, const State& state);
  [[nodiscard]] bool ends_by_silence(MonoTime now, const Bytes& session) const { return silent_.end_of(session) <= now; }

  // What is over, as far as one command holds it; none while one is under way.
  [[nodiscard]] std::optional<model::SessionEndCommand> due(MonoTime now, const State& state);
  // It was applied, or refused. What it should have ended is due again, not before `again_from`, if it is still there; it may not be
  // renewed, since a refused command may still happen.
  void settled(MonoTime again_from = {}) {
    under_way_ = false;
    again_from_ = again_from;
  }
  [[nodiscard]] MonoTime next_deadline() const;

 private:
  // Of sessions by id, of delays by key.
  class Countdown {
   public:
    void start(const Bytes& what, MonoTime until);
    void stop(const Bytes& what);
    [[nodiscard]] std::vector<Bytes> over(MonoTime now, std::size_t most) const;
    [[nodiscard]] MonoTime end_of(const Bytes& what) const;  // kNever: not started
    [[nodiscard]] MonoTime first() const { return order_.empty() ? kNever : order_.begin()->first; }

   private:
    std::map<Bytes, MonoTime> until_;
    std::set<std::pair<MonoTime, Bytes>> order_;
  };

  void begin(MonoTime now, const model::Session& session);
  void note_silence(MonoTime now, const model::Session& session, const State& state);

  Duration silence_timeout_ = kSilenceTimeout;
  Countdown sessions_;
  Countdown silent_;  // sessions; a renewal does not affect these
  Countdown delays_;
  std::set<Bytes, std::less<>> ending_;  // sessions, by the last command
  bool under_way_ = false;
  MonoTime again_from_{};
};

}  // namespace mesh::server
