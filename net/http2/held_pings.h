// A client pings to learn whether its server is alive, so the acknowledgment waits for the application of any
// of its streams. The client then applies its own timeout, as it would on a direct connection. This class
// holds such pings and limits the rate of the probes that they cause. It does no I/O.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "base/time.h"
#include "net/http2/heartbeats.h"

namespace mesh::net {

// Traffic within this time makes a probe unnecessary. gRPC pings after input to measure the path.
inline constexpr Duration kRecentTraffic = milliseconds(500);

class HeldPings {
 public:
  enum class Action : std::uint8_t { Acknowledge, Probe, Wait };

  // Headers or data have been sent.
  void on_output(MonoTime now) { last_output_ = now; }
  // False if there has recently been output or another probe.
  [[nodiscard]] bool try_probe(MonoTime now) {
    if (is_recent(now)) return false;
    last_output_ = now;
    return true;
  }

  // Stores the ping until end_round(), whatever the action is.
  [[nodiscard]] Action hold(const PingPayload& payload, bool has_streams, MonoTime now) {
    pings_.push_back(payload);
    if (!has_streams || pings_.size() > kHeldMax || is_recent(now)) return Action::Acknowledge;
    if (pings_.size() > 1) return Action::Wait;
    last_output_ = now;
    return Action::Probe;
  }
  [[nodiscard]] bool empty() const { return pings_.empty(); }
  [[nodiscard]] std::span<const PingPayload> pings() const { return pings_; }
  // Call it after acknowledging pings().
  void end_round() {
    pings_.clear();
    ++round_;
  }
  // A probe of an earlier round acknowledges nothing.
  [[nodiscard]] std::uint64_t round() const { return round_; }

 private:
  static constexpr std::size_t kHeldMax = 16;

  [[nodiscard]] bool is_recent(MonoTime now) const { return now < last_output_ + kRecentTraffic; }

  std::vector<PingPayload> pings_;
  std::uint64_t round_ = 0;
  MonoTime last_output_{};  // or probe
};

}  // namespace mesh::net
