#include "net/http2/heartbeats.h"

#include <algorithm>
#include <bit>
#include <utility>

namespace mesh::net {
namespace {

constexpr Duration kRoundTripMax = seconds(1);
constexpr Duration kSlowPathDelay = milliseconds(10);
constexpr Duration kRelayQueueDelay = milliseconds(100);  // beyond twice the round trip
constexpr Duration kRelayQueueMemory = seconds(5);

// The payload of the ping. The peer returns it unchanged.
struct Heartbeat {
  std::uint8_t mark = 0;
  std::uint8_t unloaded = 0;
  std::uint16_t unused = 0;
  std::uint32_t sent_us = 0;  // wraps around
};

std::uint32_t wrapped_micros(MonoTime time) {
  return static_cast<std::uint32_t>(duration_cast<microseconds>(time.time_since_epoch()).count());
}

}  // namespace

bool Heartbeats::on_input(Input input, MonoTime now, Duration interval) {
  if (std::exchange(message_ended_, false) && input.streams <= 1) return false;  // nothing waits behind it
  input_bytes_ += input.bytes;
  if (now < next_) return false;
  if (sent_bulk_ || unanswered_ != 0) return true;
  if (input.bytes < kBulkInputBytes) return false;
  if (input.streams != 1) return true;  // without a stream, it is the rest of a cancelled transfer
  // A small response can come in several pieces, but the peer has then just received the request.
  return input_bytes_ >= kTransferBytes || now >= output_at_ + interval / 4;
}

PingPayload Heartbeats::start(MonoTime now, Duration interval, bool unloaded) {
  sent_bulk_ = false;
  next_ = now + interval;
  if (unanswered_++ == 0) sent_at_ = now;
  return std::bit_cast<PingPayload>(
      Heartbeat{.mark = kMark, .unloaded = unloaded, .sent_us = wrapped_micros(now)});
}

void Heartbeats::on_acknowledged(const PingPayload& payload, MonoTime now) {
  if (unanswered_ == 0) return;
  --unanswered_;
  const auto heartbeat = std::bit_cast<Heartbeat>(payload);
  last_delay_ = microseconds(wrapped_micros(now) - heartbeat.sent_us);
  sent_at_ = now;
  on_round_trip(last_delay_, heartbeat.unloaded != 0);
}

void Heartbeats::on_settings_acknowledged(MonoTime now) {
  if (round_trip_ == Duration{}) on_round_trip(now - opened_at_, true);
}

bool Heartbeats::is_path_slow(MonoTime now) const { return delay(now) > kSlowPathDelay; }

bool Heartbeats::is_path_queued(MonoTime now) const {
  if (unanswered_ == 0 && now >= sent_at_ + kRelayQueueMemory) return false;  // from an earlier transfer
  return delay(now) > 2 * shortest_round_trip_ + kRelayQueueDelay;
}

// A delay that a window has caused must not enlarge that window.
void Heartbeats::on_round_trip(Duration sample, bool unloaded) {
  const Duration bounded = std::clamp<Duration>(sample, microseconds(1), kRoundTripMax);
  round_trip_ = unloaded ? bounded : std::min(round_trip_, bounded);
  shortest_round_trip_ = std::min(shortest_round_trip_, sample);
}

Duration Heartbeats::delay(MonoTime now) const {
  return unanswered_ == 0 ? last_delay_ : std::max(last_delay_, now - sent_at_);
}

}  // namespace mesh::net
