// What the history shows about one call. Clients and applications see an agent's actions a little late, so
// many facts come in two forms: what may have happened, and what must have.
#pragma once

#include <algorithm>

#include "tests/sim/proxy/history.h"

namespace mesh::proxy_sim {

// The documented limits.
inline constexpr std::size_t kReplayBytes = 64 * 1024;
inline constexpr std::size_t kGrpcReplayBytes = 256 * 1024;
inline constexpr std::size_t kInstancesTriedMax = 3;
inline constexpr Duration kSilenceTime = seconds(30);
inline constexpr Duration kHalfCloseTime = milliseconds(700);

// A connection attempt can outlast its obstacle by this much.
inline constexpr Duration kRedialTime = seconds(4);

struct Record {
  const Scenario& scenario;
  const History& history;
  SourceCounts counts;
};

class Evidence {
 public:
  Evidence(const Record& of_record, const Call& of_call);

  // ---- troubles ----

  // The troubles that may have affected the call.
  [[nodiscard]] const std::vector<const Trouble*>& troubles() const { return troubles_; }
  [[nodiscard]] const Trouble* met(Trouble::Kind kind) const;
  [[nodiscard]] bool met_network_trouble() const;
  // An application ended a connection that the call may have used, for no fault of the call.
  [[nodiscard]] bool met_closing() const { return closings_ != 0; }
  [[nodiscard]] bool met_only(Trouble::Kind kind) const;
  // Only its own replies and the settings decide what happens to it.
  [[nodiscard]] bool is_calm() const { return troubles_.empty() && !met_closing(); }
  // Whether the source has an attempt left for an instance that has no trouble and has not seen the request.
  [[nodiscard]] bool has_sound_instance() const;

  // ---- the request ----

  [[nodiscard]] bool is(Protocol protocol) const { return scenario.protocol == protocol; }
  [[nodiscard]] std::size_t replay_limit() const {
    return is(Protocol::Grpc) ? kGrpcReplayBytes : kReplayBytes;
  }
  [[nodiscard]] bool is_replayable() const;
  // For as long as no application has it.
  [[nodiscard]] bool is_movable() const {
    return is_replayable() || settings.retains_bodies || is(Protocol::Tcp);
  }
  [[nodiscard]] std::uint32_t retries() const {
    return settings.allows_overrides ? request.retries.value_or(settings.retries) : settings.retries;
  }
  // Flow control cannot delay it.
  [[nodiscard]] bool is_small() const { return request.body.size() <= 32 * 1024; }
  [[nodiscard]] bool is_too_large() const;
  [[nodiscard]] bool is_local(const Arrival& arrival) const {
    return scenario.instances[arrival.instance] == 0;
  }
  [[nodiscard]] bool may_be_hedged() const;
  [[nodiscard]] bool has_retry_status(const Arrival& arrival) const;
  // Its reset code means that any instance would reject the request.
  [[nodiscard]] bool objects_to_request(const Arrival& arrival) const;
  // Whether the client's half-close may have been passed on by then.
  [[nodiscard]] bool may_have_half_closed(Time time) const;
  // When the filters have let its first attempt through, at the latest.
  [[nodiscard]] Time filtered_at() const;
  // Whether another call may have held a slot of a limit during this one.
  [[nodiscard]] bool competes(const Call& other) const;
  [[nodiscard]] std::size_t competitors() const {
    return std::ranges::count_if(record.history.calls, [this](const Call& other) { return competes(other); });
  }
  // The least that may have been left of the retry budget by then.
  [[nodiscard]] double retry_budget_min(Time time) const;

  // ---- timeouts ----

  [[nodiscard]] Time deadline() const;
  [[nodiscard]] bool deadline_may_have_passed(Time time) const {
    return time + milliseconds(6) >= deadline();
  }
  // The earliest and the latest time at which an attempt's timeouts have started.
  [[nodiscard]] Interval wait_began(const Arrival& arrival) const;
  [[nodiscard]] bool try_may_have_timed_out(const Arrival& arrival, Time time) const;
  [[nodiscard]] bool instance_may_have_timed_out(const Arrival& arrival, Time time) const;
  [[nodiscard]] bool may_have_idled(Duration limit, Time time) const;
  [[nodiscard]] bool instance_may_have_idled(Time time) const;
  // The try timeout is so short that an attempt may end before it reaches an application.
  [[nodiscard]] bool may_have_unseen_attempts() const {
    return settings.try_timeout != Duration{} && settings.try_timeout <= slack + request.authorizer_delay;
  }

  const Record& record;
  const Scenario& scenario;
  const Settings& settings;
  const Call& call;
  const Request& request;
  const Duration tick;   // for something to pass between the client and the source agent
  const Duration slack;  // and between the client and an application, with new connections and all bodies

 private:
  std::vector<const Trouble*> troubles_;
  std::size_t closings_ = 0;
};

}  // namespace mesh::proxy_sim
