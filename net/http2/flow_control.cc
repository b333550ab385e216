// Applies the decisions of InputWindows and WritePacer, and limits the output that streams can queue.
#include <nghttp2/nghttp2.h>

#include <algorithm>

#include "net/http2/core.h"
#include "net/loop/loop.h"
#include "net/socket/stream_share.h"
#include "net/socket/tcp_limits.h"

namespace mesh::net {
namespace {

constexpr std::size_t kShedAtBudgets = 2;

}  // namespace

// ---- input ----

void Http2Core::refill_connection_window() {
  const std::int32_t credit =
      windows.relayed_credit(options, nghttp2_session_get_local_window_size(nghttp2()));
  if (credit != 0) nghttp2_submit_window_update(nghttp2(), NGHTTP2_FLAG_NONE, 0, credit);
}

void Http2Core::refill_window(Http2StreamState& state) {
  const std::int32_t size = nghttp2_session_get_stream_effective_local_window_size(nghttp2(), state.id);
  if (over || size < 0 || state.last_frame || state.resetting) return;
  const std::int64_t unused =
      size - nghttp2_session_get_stream_effective_recv_data_length(nghttp2(), state.id);
  const MonoTime idle_check_at = windows.idle_check_at();
  const std::size_t credit =
      windows.refill(options, state.window,
                     {.now = loop.turn_began(),
                      .round_trip = heartbeats.round_trip(),
                      .promised_bytes = unused + static_cast<std::int64_t>(state.held)});
  if (windows.idle_check_at() != idle_check_at) arm_timer();
  if (credit != 0)
    nghttp2_submit_window_update(nghttp2(), NGHTTP2_FLAG_NONE, state.id, static_cast<std::int32_t>(credit));
}

void Http2Core::forget_idle_windows(MonoTime now) {
  for (const auto& [id, state] : states)
    if (state->held == 0) windows.forget_if_idle(state->window, now);
  windows.end_idle_check(options, now);
}

void Http2Core::adjust_initial_window() {
  const std::optional<std::uint32_t> bytes = windows.resize_initial(options, states.size());
  if (!bytes) return;
  const nghttp2_settings_entry entry{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, *bytes};
  nghttp2_submit_settings(nghttp2(), NGHTTP2_FLAG_NONE, &entry, 1);
}

void Http2Core::on_settings_acknowledged() {
  heartbeats.on_settings_acknowledged(keepalive.last_received());
  fast_path.on_settings_acknowledged();
  const std::uint32_t bytes =
      nghttp2_session_get_local_settings(nghttp2(), NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE);
  if (!windows.on_initial_acknowledged(bytes)) return;
  for (const auto& [id, state] : states) refill_window(*state);
}

// ---- queued output ----

// With a budget, a stream takes only what the peer's window lets it send, so a slow reader holds little here.
bool Http2Core::has_room(const Http2StreamState& state) const {
  const std::size_t queued = state.queue.bytes();
  if (queued <= options.stream_low_mark_bytes) return true;
  if (queued > options.stream_high_mark_bytes) return false;
  if (options.window_budget == nullptr) return true;
  if (options.share != nullptr && options.share->full()) return false;
  if (fast_path.is_active()) return queued <= kWholeMessageBytesMax;
  return queued_bytes <= options.held_bytes_max &&
         static_cast<std::int64_t>(queued) <=
             nghttp2_session_get_stream_remote_window_size(library, state.id);
}

void Http2Core::charge_share(std::size_t bytes) {
  if (options.share == nullptr || bytes == charged_bytes) return;
  options.share->sent(std::exchange(charged_bytes, bytes));
  options.share->queued(bytes);
}

// The last resort against running out of memory. Long before, the party's sources have been slowed down and
// its new requests rejected.
void Http2Core::shed_if_overflowing() {
  if (!options.share->overflows(kShedAtBudgets)) return;
  std::vector<Http2StatePtr> waiting;
  for (const auto& [id, state] : states)
    if (state->queue.bytes() != 0) waiting.push_back(state);
  std::ranges::sort(waiting, std::greater(), [](const Http2StatePtr& state) { return state->queue.bytes(); });
  const Error why = error(Code::Overloaded, "{} is not reading, and the caller's buffer quota is full",
                          stream->remote().to_string());
  for (const Http2StatePtr& state : waiting) {
    if (over || !options.share->overflows(kShedAtBudgets)) return;
    if (state->core != nullptr) fail_stream(state, Http2Error::EnhanceYourCalm, why);
  }
}

// ---- pacing ----

void Http2Core::resize_writes() {
  const MonoTime now = loop.turn_began();
  if (pacer.is_resize_due(now) && pacer.resize(send_rate(stream->descriptor()), now))
    limit_unsent(stream->descriptor(), static_cast<int>(pacer.write_bytes()));
}

bool Http2Core::take_turn(const Http2StatePtr& state) {
  const WritePacer::Turn turn = pacer.take_turn(state);
  if (turn == WritePacer::Turn::Bulk) {
    heartbeats.on_bulk_output();
    if (options.paced) resize_writes();
  }
  return turn != WritePacer::Turn::Wait;
}

bool Http2Core::start_round() {
  if (!pacer.in_round()) return false;
  const bool blocked = stream->above_high_mark() || nghttp2_session_get_remote_window_size(nghttp2()) <= 0;
  return pacer.can_end_round(blocked, states.size()) &&
         pacer.end_round([this](std::int32_t id) { nghttp2_session_resume_data(nghttp2(), id); });
}

}  // namespace mesh::net
