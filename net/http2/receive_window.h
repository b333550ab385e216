// Sizes one stream's flow-control window by what its reader takes in a round trip. It does no I/O.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/time.h"

namespace mesh::net {

inline constexpr std::size_t kReceiveWindowBytesAssured = std::size_t{256} * 1024;  // for a fast reader
inline constexpr std::size_t kReceiveWindowBytesMax = std::size_t{16} * 1024 * 1024;

class ReceiveWindow {
 public:
  struct Conditions {
    MonoTime now;
    Duration round_trip;
    std::size_t initial_bytes;    // the window of a new stream, and the minimum
    std::size_t free_bytes;       // of the budget that all windows share
    std::int64_t promised_bytes;  // unconsumed input and unused credit; negative after a smaller SETTINGS
  };

  // True if refill() is due.
  [[nodiscard]] bool on_consumed(std::size_t bytes, std::size_t initial_bytes) {
    consumed_ += static_cast<std::uint32_t>(bytes);
    return consumed_ >= (refill_after_ != 0 ? refill_after_ : initial_bytes / 2);
  }
  // The credit to send now. Credit cannot be taken back, so a window shrinks only as it is consumed.
  [[nodiscard]] std::size_t refill(const Conditions& conditions);
  // The part of the window that exceeds the initial size.
  [[nodiscard]] std::size_t extra_bytes() const { return extra_; }
  // An idle stream keeps its credit, but that no longer counts as extra until the next refill.
  void forget_extra_if_idle_since(MonoTime time) {
    if (period_began_ < time) extra_ = 0;
  }

 private:
  [[nodiscard]] std::size_t bytes_per_period(MonoTime now, Duration period);

  MonoTime period_began_{};
  std::uint32_t period_bytes_ = 0;
  std::uint32_t previous_period_bytes_ = 0;
  std::uint32_t consumed_ = 0;  // since the last refill
  std::uint32_t refill_after_ = 0;
  std::uint32_t extra_ = 0;
};

}  // namespace mesh::net
