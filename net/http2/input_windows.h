// Accounts for a connection's unconsumed input and enlarged stream windows, charges them to
// Http2Options::window_budget, and decides what credit the peer gets. It does no I/O. Pass the same options
// to every call, and call refund() before destruction.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

#include "base/time.h"
#include "net/http2/receive_window.h"
#include "net/http2/session.h"

namespace mesh::net {

class InputWindows {
 public:
  struct Refill {
    MonoTime now;
    Duration round_trip;
    std::int64_t promised_bytes;  // the stream's unconsumed input and unused credit
  };

  explicit InputWindows(const Http2Options& options)
      : initial_bytes_(options.stream_window_bytes), requested_bytes_(initial_bytes_) {}

  // ---- the connection's window ----

  // Body bytes have arrived. True if the peer gets their credit back immediately.
  [[nodiscard]] bool hold(const Http2Options& options, std::size_t bytes) {
    held_bytes_ += bytes;
    if (options.relayed_window_bytes_max != 0) return false;  // see relayed_credit()
    if (!holds_too_much(options)) return true;
    owed_bytes_ += bytes;
    return false;
  }
  // Body bytes have been consumed. Returns the withheld credit that is now due.
  [[nodiscard]] std::size_t release(const Http2Options& options, std::size_t bytes) {
    held_bytes_ -= bytes;
    return owed_bytes_ == 0 || holds_too_much(options) ? 0 : std::exchange(owed_bytes_, 0);
  }
  [[nodiscard]] bool holds_too_much(const Http2Options& options) const {
    return held_bytes_ > lent_bytes_ && held_bytes_ - lent_bytes_ > options.held_bytes_max;
  }

  // These two replace the credit above if Http2Options::relayed_window_bytes_max is set.
  void on_relayed_input(std::size_t bytes, MonoTime now);
  // The credit to send if the peer has `unused` bytes left, or 0.
  [[nodiscard]] std::int32_t relayed_credit(const Http2Options& options, std::int32_t unused) const;

  // ---- the windows of streams ----

  // Resizes the window and returns the credit to send. REQUIRES a budget.
  [[nodiscard]] std::size_t refill(const Http2Options& options, ReceiveWindow& window, const Refill& refill);
  void on_stream_closed(const ReceiveWindow& window) { lent_bytes_ -= window.extra_bytes(); }
  [[nodiscard]] bool has_enlarged_windows() const { return lent_bytes_ != 0; }

  // At this time, call forget_if_idle() for each stream without unconsumed input, and then end_idle_check().
  [[nodiscard]] MonoTime idle_check_at() const { return idle_check_at_; }
  void forget_if_idle(ReceiveWindow& window, MonoTime now);
  void end_idle_check(const Http2Options& options, MonoTime now);

  // The initial window that the peer has acknowledged.
  [[nodiscard]] std::uint32_t initial_bytes() const { return initial_bytes_; }
  // Returns a new initial window to announce, if one is needed.
  [[nodiscard]] std::optional<std::uint32_t> resize_initial(const Http2Options& options,
                                                            std::size_t streams) {
    const bool at_rest = held_bytes_ == 0 && requested_bytes_ == options.stream_window_bytes;
    if (at_rest || options.window_budget == nullptr || !request_initial(options, streams))
      return std::nullopt;
    return requested_bytes_;
  }
  // The peer has acknowledged settings with this initial window. True if every stream needs a refill.
  [[nodiscard]] bool on_initial_acknowledged(std::uint32_t bytes);

  // Nothing is held or charged, and the initial window has its configured size.
  [[nodiscard]] bool is_at_rest(const Http2Options& options) const {
    return held_bytes_ == 0 && owed_bytes_ == 0 && charged_bytes_ == 0 &&
           initial_bytes_ == options.stream_window_bytes && requested_bytes_ == initial_bytes_;
  }

  // ---- the budget ----

  [[nodiscard]] bool needs_charge(const Http2Options& options) const {
    return used_bytes() != charged_bytes_ && options.window_budget != nullptr;
  }
  // hold(), release() and on_stream_closed() leave this to the caller, which can combine many of them.
  void charge(const Http2Options& options) { set_charge(options, used_bytes()); }
  void refund(const Http2Options& options) { set_charge(options, 0); }

 private:
  [[nodiscard]] std::size_t used_bytes() const { return std::max(held_bytes_, lent_bytes_); }
  [[nodiscard]] bool request_initial(const Http2Options& options, std::size_t streams);
  void set_charge(const Http2Options& options, std::size_t bytes) {
    if (bytes == charged_bytes_ || options.window_budget == nullptr) return;
    options.window_budget->used.fetch_add(bytes - std::exchange(charged_bytes_, bytes),
                                          std::memory_order_relaxed);
  }

  std::size_t held_bytes_ = 0;  // of all streams
  std::size_t owed_bytes_ = 0;  // of the connection's window, not given back yet
  std::size_t lent_bytes_ = 0;  // by which stream windows exceed the initial window
  std::size_t charged_bytes_ = 0;
  std::uint32_t initial_bytes_;
  std::uint32_t requested_bytes_;  // differs until the peer acknowledges it
  MonoTime idle_check_at_ = kNever;

  // Together, the input of the last quarter to half second.
  MonoTime period_end_{};
  std::size_t period_bytes_ = 0;
  std::size_t previous_period_bytes_ = 0;
};

}  // namespace mesh::net
