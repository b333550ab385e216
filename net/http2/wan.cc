// What Http2Options::wan adds to a session.
#include <nghttp2/nghttp2.h>

#include <algorithm>

#include "net/http2/core.h"
#include "net/loop/loop.h"
#include "net/socket/tcp_limits.h"

namespace mesh::net {
namespace {

constexpr std::size_t kWanWriteBytesMin = 16 * 1024;
constexpr std::size_t kWanWriteBytesMax = 256 * 1024;
constexpr std::size_t kWanWritesPerSecond = 100;
constexpr Duration kWanResizeInterval = milliseconds(100);
constexpr Duration kWanRatePeriod = milliseconds(250);

}  // namespace

// The sender's own pings wait behind its data, so the receiver has to show that it is alive.
// Unanswered heartbeats also measure the backlog in both directions.
void Http2Core::send_heartbeat(std::size_t received) {
  constexpr std::size_t kPingAndAckBytes = 34;
  const bool idle = received <= kPingAndAckBytes && !sent_since_heartbeat && unanswered_heartbeats == 0;
  if (idle || last_received < next_heartbeat) return;
  sent_since_heartbeat = false;
  next_heartbeat = last_received + options.keepalive_interval / 2;
  constexpr std::uint8_t kPayload[8] = {kHeartbeatMark};
  nghttp2_submit_ping(nghttp2, NGHTTP2_FLAG_NONE, kPayload);
  ++unanswered_heartbeats;
}

void RecentBytes::add(std::size_t bytes, MonoTime now) {
  if (now >= period_end_) {
    previous_ = now < period_end_ + kWanRatePeriod ? current_ : 0;
    current_ = 0;
    period_end_ = now + kWanRatePeriod;
  }
  current_ += bytes;
}

// Credit beyond what the path carries becomes a queue in a relay, where it delays every other stream. Twice
// the recent input outgrows TCP's slow start, and limits that queue to about a second.
void Http2Core::refill_connection_window() {
  const auto target = static_cast<std::int32_t>(std::clamp<std::size_t>(
      2 * recent_input.total(), options.connection_window_bytes, options.adaptive_window_bytes_max));
  const std::int32_t credit = target - nghttp2_session_get_local_window_size(nghttp2);
  if (credit >= target / 8 && held_bytes <= options.held_bytes_max)
    nghttp2_submit_window_update(nghttp2, NGHTTP2_FLAG_NONE, 0, credit);
}

// Bytes that have been written cannot be overtaken, so a write holds about 10 ms of data.
void Http2Core::resize_writes() {
  if (loop.turn_began() < next_resize) return;
  next_resize = loop.turn_began() + kWanResizeInterval;
  write_bytes = std::clamp<std::size_t>(send_rate(stream->descriptor()) / kWanWritesPerSecond,
                                        kWanWriteBytesMin, kWanWriteBytesMax);
  limit_unsent(stream->descriptor(), static_cast<int>(write_bytes));
}

// nghttp2 always prefers the oldest stream. Allowing each stream one frame per round makes it round-robin.
bool Http2Core::take_turn(const Http2StatePtr& state) {
  if (std::exchange(state->had_turn, true)) return false;
  round.push_back(state);
  sent_since_heartbeat = true;
  return true;
}

bool Http2Core::start_round() {
  if (round.empty()) return false;
  const bool blocked = stream->above_high_mark() || nghttp2_session_get_remote_window_size(nghttp2) <= 0;
  // The second condition keeps a succession of new streams from extending a round forever.
  if (blocked && round.size() <= 2 * states.size()) return false;
  bool resumed = false;
  for (const Http2StatePtr& state : round) {
    state->had_turn = false;
    const bool has_output = state->core != nullptr && (state->queue.bytes() != 0 || state->ending);
    if (!has_output || !std::exchange(state->deferred, false)) continue;
    nghttp2_session_resume_data(nghttp2, state->id);
    resumed = true;
  }
  round.clear();
  return resumed;
}

}  // namespace mesh::net
