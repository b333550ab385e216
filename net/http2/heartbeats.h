// Pings that a busy connection sends in response to input. The sender's own pings wait behind its data, so
// the receiver has to show that it is alive. Heartbeats also measure the round trip and the backlog in both
// directions. The class does no I/O.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

#include "base/time.h"

namespace mesh::net {

using PingPayload = std::array<std::uint8_t, 8>;

class Heartbeats {
 public:
  explicit Heartbeats(MonoTime now) : opened_at_(now) {}

  [[nodiscard]] static bool is_heartbeat(const PingPayload& payload) { return payload[0] == kMark; }

  void on_bulk_output() { sent_bulk_ = true; }
  // Whether an input of `bytes` calls for a heartbeat.
  [[nodiscard]] bool is_due(std::size_t bytes, MonoTime now) const {
    const bool idle = bytes < kBulkInputBytes && !sent_bulk_ && unanswered_ == 0;
    return !idle && now >= next_;
  }
  // Returns the ping to send. `unloaded`: no enlarged window can delay its acknowledgment.
  [[nodiscard]] PingPayload start(MonoTime now, Duration interval, bool unloaded);
  void on_acknowledged(const PingPayload& payload, MonoTime now);
  // The first acknowledgment gives a round trip before there is any heartbeat.
  void on_settings_acknowledged(MonoTime now);

  // The time that windows must cover. Zero until it has been measured.
  [[nodiscard]] Duration round_trip() const { return round_trip_; }
  // Whether a new request would wait for seconds.
  [[nodiscard]] bool is_backlogged() const { return unanswered_ >= kBacklog; }
  [[nodiscard]] bool is_path_slow(MonoTime now) const;
  // Whether the delay is far above the shortest round trip, as with a queue in a relay.
  [[nodiscard]] bool is_path_queued(MonoTime now) const;

 private:
  static constexpr std::uint8_t kMark = 1;  // the first byte of the payload
  static constexpr std::size_t kBulkInputBytes = 1024;
  static constexpr std::uint32_t kBacklog = 3;

  void on_round_trip(Duration sample, bool unloaded);
  [[nodiscard]] Duration delay(MonoTime now) const;  // of a new request

  MonoTime opened_at_;
  MonoTime next_{};
  MonoTime sent_at_{};  // of the oldest unanswered heartbeat, or later
  Duration last_delay_{};
  Duration round_trip_{};
  Duration shortest_round_trip_ = hours(1);
  std::uint32_t unanswered_ = 0;
  bool sent_bulk_ = false;  // since the last heartbeat
};

}  // namespace mesh::net
