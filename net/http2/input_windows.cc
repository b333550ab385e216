#include "net/http2/input_windows.h"

namespace mesh::net {
namespace {

constexpr std::uint32_t kReducedWindowBytes = 32 * 1024;
constexpr Duration kInputRatePeriod = milliseconds(250);
constexpr Duration kIdleWindowTime = seconds(2);

std::size_t free_bytes_of(const FairBudget& budget) {
  const std::size_t capacity = budget.capacity.load(std::memory_order_relaxed);
  return capacity - std::min(capacity, budget.used.load(std::memory_order_relaxed));
}

}  // namespace

void InputWindows::on_relayed_input(std::size_t bytes, MonoTime now) {
  if (now >= period_end_) {
    previous_period_bytes_ = now < period_end_ + kInputRatePeriod ? period_bytes_ : 0;
    period_bytes_ = 0;
    period_end_ = now + kInputRatePeriod;
  }
  period_bytes_ += bytes;
}

// Credit beyond what the path carries becomes a queue in a relay, where it delays every other stream. Twice
// the recent input outgrows TCP's slow start, and limits that queue to about a second.
std::int32_t InputWindows::relayed_credit(const Http2Options& options, std::int32_t unused) const {
  const auto target = static_cast<std::int32_t>(
      std::clamp<std::size_t>(2 * (period_bytes_ + previous_period_bytes_), options.connection_window_bytes,
                              options.relayed_window_bytes_max));
  const std::int32_t credit = target - unused;
  return credit >= target / 8 && !holds_too_much(options) ? credit : 0;
}

std::size_t InputWindows::refill(const Http2Options& options, ReceiveWindow& window, const Refill& refill) {
  // Half of the budget is kept for stalled input, so that large windows alone do not shrink the others.
  const std::size_t free = free_bytes_of(*options.window_budget);
  const std::size_t lendable = free - std::min(free, options.window_budget->capacity / 2);
  lent_bytes_ -= window.extra_bytes();
  const std::size_t credit = window.refill({.now = refill.now,
                                            .round_trip = refill.round_trip,
                                            .initial_bytes = initial_bytes_,
                                            .free_bytes = lendable,
                                            .promised_bytes = refill.promised_bytes});
  lent_bytes_ += window.extra_bytes();
  charge(options);
  if (lent_bytes_ != 0 && idle_check_at_ == kNever) idle_check_at_ = refill.now + kIdleWindowTime;
  return credit;
}

// Many long-lived streams are busy only once, and would otherwise use up the budget.
void InputWindows::forget_if_idle(ReceiveWindow& window, MonoTime now) {
  lent_bytes_ -= window.extra_bytes();
  window.forget_extra_if_idle_since(now - kIdleWindowTime);
  lent_bytes_ += window.extra_bytes();
}

void InputWindows::end_idle_check(const Http2Options& options, MonoTime now) {
  charge(options);
  idle_check_at_ = lent_bytes_ == 0 ? kNever : now + kIdleWindowTime;
}

// A smaller initial window also takes back the unused credit of open streams (RFC 9113 section 6.9.2). A
// connection may hold as much as it leaves free, so the one with the most stalled input is limited first.
// Only our own peers get this: Go's client can send on the old credit after its acknowledgment, and Go's
// server merges acknowledgments.
bool InputWindows::request_initial(const Http2Options& options, std::size_t streams) {
  if (!options.paced || requested_bytes_ != initial_bytes_) return false;
  const std::size_t free = free_bytes_of(*options.window_budget);
  const std::size_t stalled = held_bytes_ - std::min(held_bytes_, lent_bytes_);
  if (initial_bytes_ == options.stream_window_bytes) {
    if (held_bytes_ > kReducedWindowBytes && (held_bytes_ >= free || stalled > options.held_bytes_max / 2))
      requested_bytes_ = std::min(kReducedWindowBytes, initial_bytes_);
  } else if (2 * (held_bytes_ + streams * options.stream_window_bytes) <
             std::min(free, options.held_bytes_max)) {
    requested_bytes_ = options.stream_window_bytes;
  }
  return requested_bytes_ != initial_bytes_;
}

bool InputWindows::on_initial_acknowledged(std::uint32_t bytes) {
  if (requested_bytes_ == initial_bytes_ || bytes != requested_bytes_) return false;
  initial_bytes_ = bytes;
  return true;
}

}  // namespace mesh::net
