// Pings that a connection sends in response to input during a transfer. The sender's own pings wait behind
// its data, so the receiver has to show that it is alive. Heartbeats also measure the round trip and the
// backlog in both directions. A small request that is alone causes none. The class does no I/O.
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

  struct Input {
    std::size_t bytes = 0;
    std::size_t streams = 0;  // that were open before or after it, whichever is more
  };

  // Headers or data have been sent, which show the peer that we are alive.
  void on_output(MonoTime now) { output_at_ = now; }
  void on_bulk_output() { sent_bulk_ = true; }
  // The last stream has closed.
  void on_idle() {
    sent_bulk_ = false;
    input_bytes_ = 0;
  }
  // The input that is being processed completes a request or response.
  void on_message_end() { message_ended_ = true; }
  // Call it after processing the input. True if that calls for a heartbeat.
  [[nodiscard]] bool on_input(Input input, MonoTime now, Duration interval);
  // Returns the ping to send. `unloaded`: no enlarged window can delay its acknowledgment.
  [[nodiscard]] PingPayload start(MonoTime now, Duration interval, bool unloaded);
  void on_acknowledged(const PingPayload& payload, MonoTime now);
  // The first acknowledgment gives a round trip before there is any heartbeat.
  void on_settings_acknowledged(MonoTime now);
  // Client: the time between these two is at least a round trip, which corrects a sample that was too long.
  void on_first_request(MonoTime now) { asked_at_ = now; }
  void on_last_response(MonoTime now) { on_round_trip(now - asked_at_, false); }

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
  static constexpr std::size_t kTransferBytes = std::size_t{16} * 1024;
  static constexpr std::uint32_t kBacklog = 3;

  void on_round_trip(Duration sample, bool unloaded);
  [[nodiscard]] Duration delay(MonoTime now) const;  // of a new request

  MonoTime opened_at_;
  MonoTime asked_at_{};
  MonoTime output_at_{};
  MonoTime next_{};
  MonoTime sent_at_{};  // of the oldest unanswered heartbeat, or later
  Duration last_delay_{};
  Duration round_trip_{};
  Duration shortest_round_trip_ = hours(1);
  std::size_t input_bytes_ = 0;  // since the connection was idle
  std::uint32_t unanswered_ = 0;
  bool message_ended_ = false;
  bool sent_bulk_ = false;  // since the last heartbeat, unless the connection was idle meanwhile
};

}  // namespace mesh::net
