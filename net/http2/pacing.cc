// The order and size of a session's writes, so that a small message does not wait behind a transfer.
#include <nghttp2/nghttp2.h>

#include <algorithm>

#include "net/http2/core.h"
#include "net/loop/loop.h"
#include "net/socket/tcp_limits.h"

namespace mesh::net {
namespace {

constexpr std::size_t kPacedWriteBytesMin = std::size_t{4} * 1024;
constexpr std::size_t kPacedWriteBytesMax = std::size_t{256} * 1024;
constexpr std::size_t kPacedWritesPerSecond = 100;
constexpr Duration kPacedResizeInterval = milliseconds(100);

}  // namespace

// Bytes that have been written cannot be overtaken, so a write holds about 10 ms of data.
void Http2Core::resize_writes() {
  if (loop.turn_began() < next_resize) return;
  next_resize = loop.turn_began() + kPacedResizeInterval;
  const std::size_t bytes = std::clamp<std::size_t>(send_rate(stream->descriptor()) / kPacedWritesPerSecond,
                                                    kPacedWriteBytesMin, kPacedWriteBytesMax);
  if (std::exchange(write_bytes, bytes) != bytes) limit_unsent(stream->descriptor(), static_cast<int>(bytes));
}

// nghttp2 always prefers the oldest stream. Allowing each stream one frame per round makes it round-robin.
// Small messages do not count.
bool Http2Core::take_turn(const Http2StatePtr& state) {
  if (state->had_turn) return false;
  if (state->queue.bytes() < kPacedWriteBytesMin) return true;
  if (options.paced) resize_writes();
  state->had_turn = sent_since_heartbeat = true;
  round.push_back(state);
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
