// The windows that a session grants, and the room that it offers to its senders.
#include <nghttp2/nghttp2.h>

#include <algorithm>

#include "net/http2/core.h"
#include "net/loop/loop.h"
#include "net/socket/stream_share.h"

namespace mesh::net {
namespace {

constexpr std::uint32_t kReducedWindowBytes = 32 * 1024;
constexpr Duration kInputRatePeriod = milliseconds(250);
constexpr Duration kIdleWindowTime = seconds(2);
constexpr std::size_t kShedAtBudgets = 2;

std::size_t free_bytes_of(const FairBudget& budget) {
  const std::size_t capacity = budget.capacity.load(std::memory_order_relaxed);
  return capacity - std::min(capacity, budget.used.load(std::memory_order_relaxed));
}

}  // namespace

void RecentBytes::add(std::size_t bytes, MonoTime now) {
  if (now >= period_end_) {
    previous_ = now < period_end_ + kInputRatePeriod ? current_ : 0;
    current_ = 0;
    period_end_ = now + kInputRatePeriod;
  }
  current_ += bytes;
}

// Credit beyond what the path carries becomes a queue in a relay, where it delays every other stream. Twice
// the recent input outgrows TCP's slow start, and limits that queue to about a second.
void Http2Core::refill_connection_window() {
  const auto target = static_cast<std::int32_t>(std::clamp<std::size_t>(
      2 * recent_input.total(), options.connection_window_bytes, options.relayed_window_bytes_max));
  const std::int32_t credit = target - nghttp2_session_get_local_window_size(nghttp2);
  if (credit >= target / 8 && !holds_too_much())
    nghttp2_submit_window_update(nghttp2, NGHTTP2_FLAG_NONE, 0, credit);
}

void Http2Core::refill_window(Http2StreamState& state) {
  const std::int32_t size = nghttp2_session_get_stream_effective_local_window_size(nghttp2, state.id);
  if (size < 0 || state.last_frame || state.resetting) return;
  const std::int64_t unused = size - nghttp2_session_get_stream_effective_recv_data_length(nghttp2, state.id);
  // Half of the budget is kept for stalled input, so that large windows alone do not shrink the others.
  const std::size_t free = free_bytes_of(*options.window_budget);
  const std::size_t lendable = free - std::min(free, options.window_budget->capacity / 2);
  lent_bytes -= state.window.extra_bytes();
  const std::size_t credit =
      state.window.refill({.now = loop.turn_began(),
                           .round_trip = round_trip,
                           .initial_bytes = initial_window,
                           .free_bytes = lendable,
                           .promised_bytes = unused + static_cast<std::int64_t>(state.held)});
  lent_bytes += state.window.extra_bytes();
  charge_windows(window_bytes());
  if (lent_bytes != 0 && idle_windows_at == kNever) {
    idle_windows_at = loop.turn_began() + kIdleWindowTime;
    arm_timer();
  }
  if (credit != 0)
    nghttp2_submit_window_update(nghttp2, NGHTTP2_FLAG_NONE, state.id, static_cast<std::int32_t>(credit));
}

// Many long-lived streams are busy only once, and would otherwise use up the budget.
void Http2Core::forget_idle_windows(MonoTime now) {
  lent_bytes = 0;
  for (const auto& [id, state] : states) {
    if (state->held == 0) state->window.forget_extra_if_idle_since(now - kIdleWindowTime);
    lent_bytes += state->window.extra_bytes();
  }
  charge_windows(window_bytes());
  idle_windows_at = lent_bytes == 0 ? kNever : now + kIdleWindowTime;
}

void Http2Core::charge_windows(std::size_t bytes) {
  if (options.window_budget == nullptr || bytes == window_charge) return;
  options.window_budget->used.fetch_add(bytes - std::exchange(window_charge, bytes),
                                        std::memory_order_relaxed);
}

// A smaller initial window also takes back the unused credit of open streams (RFC 9113 section 6.9.2). A
// connection may hold as much as it leaves free, so the one with the most stalled input is limited first.
// Only our own peers get this: Go's client can send on the old credit after its acknowledgment, and Go's
// server merges acknowledgments.
void Http2Core::adjust_initial_window() {
  if (!options.paced || requested_window != initial_window) return;
  const std::size_t free = free_bytes_of(*options.window_budget);
  const std::size_t stalled = held_bytes - std::min(held_bytes, lent_bytes);
  if (initial_window == options.stream_window_bytes) {
    if (held_bytes > kReducedWindowBytes && (held_bytes >= free || stalled > options.held_bytes_max / 2))
      requested_window = std::min(kReducedWindowBytes, initial_window);
  } else if (2 * (held_bytes + states.size() * options.stream_window_bytes) <
             std::min(free, options.held_bytes_max)) {
    requested_window = options.stream_window_bytes;
  }
  if (requested_window == initial_window) return;
  const nghttp2_settings_entry entry{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, requested_window};
  nghttp2_submit_settings(nghttp2, NGHTTP2_FLAG_NONE, &entry, 1);
}

void Http2Core::on_settings_acknowledged() {
  if (round_trip == Duration{}) on_round_trip(last_received - opened_at, true);
  if (requested_window == initial_window ||
      nghttp2_session_get_local_settings(nghttp2, NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE) != requested_window)
    return;
  initial_window = requested_window;
  for (const auto& [id, state] : states) refill_window(*state);
}

// With a budget, a stream takes only what the peer's window lets it send, so a slow reader holds little here.
bool Http2Core::has_room(const Http2StreamState& state) const {
  const std::size_t queued = state.queue.bytes();
  if (queued <= options.stream_low_mark_bytes) return true;
  if (queued > options.stream_high_mark_bytes) return false;
  if (options.window_budget == nullptr) return true;
  if (options.share != nullptr && options.share->full()) return false;
  return queued_bytes <= options.held_bytes_max &&
         static_cast<std::int64_t>(queued) <=
             nghttp2_session_get_stream_remote_window_size(nghttp2, state.id);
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

}  // namespace mesh::net
