// How long a connection has had no streams, and whether it is parked or waking (see parking.h). It does no
// I/O. Pass the same Http2Parking to every call, and unpark before destruction.
#pragma once

#include <algorithm>
#include <cstdint>
#include <list>
#include <utility>

#include "base/time.h"
#include "net/http2/parking.h"
#include "net/http2/session.h"
#include "net/loop/timer_wheel.h"

namespace mesh::net {

class IdleState {
 public:
  enum class Action : std::uint8_t {
    None,
    SendPing,  // the request that woke the connection has no response yet
    Trim,      // this connection now counts against the budget, so close those that are surplus
    Close,     // the peer has not responded to the wake-up ping
  };

  explicit IdleState(MonoTime now) : since_(now) {}

  // The last stream has closed.
  void on_idle(MonoTime now) {
    since_ = now;
    delivered_ = false;
  }
  // A peer that still awaited a response would have sent something by now, or given up. TCP's acknowledgment
  // proves nothing, because it may come from a gateway. Call this before unpark().
  void on_drain(const Http2Options& options, MonoTime last_received, MonoTime now) {
    if (parked_ && now >= std::max(since_, last_received) + options.silence_timeout) delivered_ = true;
  }
  [[nodiscard]] bool is_delivered() const { return delivered_; }
  [[nodiscard]] MonoTime since() const { return since_; }
  // When to shut down if no stream opens.
  [[nodiscard]] MonoTime expires_at(const Http2Options& options) const {
    if (options.idle_time_max == Duration::zero()) return kNever;
    return since_ + std::max(options.idle_time_max, parked_ ? options.parking->idle_time_max : Duration());
  }

  [[nodiscard]] MonoTime parks_at(const Http2Parking& parking) const {
    return sweep_time(since_, parking.after);
  }
  [[nodiscard]] bool can_park(const Http2Parking& parking, MonoTime now) const;
  // Lists `connection` in `parking`. REQUIRES can_park().
  void park(Http2Parking& parking, Http2Core* connection, MonoTime now);
  // REQUIRES is_parked().
  void unpark(Http2Parking& parking, MonoTime now);
  [[nodiscard]] bool is_parked() const { return parked_; }
  // Whether the budget is exceeded and this connection's grace period has passed. REQUIRES is_parked().
  [[nodiscard]] bool is_surplus(const Http2Parking& parking, MonoTime now) const;

  // Starts to check the parked connection. A prompt response to a request makes the ping unnecessary.
  void on_wake(const Http2Parking& parking, Duration round_trip, MonoTime now);
  // True if the connection is waking and its ping has yet to be sent, which the caller must then do.
  [[nodiscard]] bool take_wake_ping(MonoTime now);
  // True if the input completes a wake-up.
  [[nodiscard]] bool on_input() {
    ping_at_ = kNever;
    return std::exchange(wake_deadline_, kNever) != kNever;
  }
  [[nodiscard]] bool is_waking() const { return wake_deadline_ != kNever; }

  [[nodiscard]] MonoTime deadline() const { return std::min({ping_at_, wake_deadline_, trim_at_}); }
  [[nodiscard]] Action on_timer(MonoTime now);

 private:
  MonoTime since_;
  std::list<Http2Core*>::iterator position_{};  // in Http2Parking::parked, while parked
  MonoTime grace_ends_{};
  MonoTime trim_at_ = kNever;
  MonoTime ping_at_ = kNever;
  MonoTime wake_deadline_ = kNever;
  bool delivered_ = false;
  bool parked_ = false;
  bool wake_overdue_ = false;
};

}  // namespace mesh::net
