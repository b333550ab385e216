#include "net/http2/receive_window.h"

#include <algorithm>
#include <utility>

namespace mesh::net {
namespace {

// Outgrows TCP's slow start, and covers a retransmission or a queue on the path.
constexpr std::size_t kRoundTripsPerWindow = 6;
constexpr Duration kSchedulingDelay = microseconds(500);  // of the two proxies, in each round trip

}  // namespace

// A slow reader consumes a whole window at once, so bytes are averaged over the time that they took.
std::size_t ReceiveWindow::bytes_per_period(MonoTime now, Duration period) {
  const std::uint32_t consumed = std::exchange(consumed_, 0);
  if (period_began_ == MonoTime{}) {  // the first bytes only fill the reader's socket buffers
    period_began_ = now;
    return 0;
  }
  period_bytes_ =
      static_cast<std::uint32_t>(std::min(std::size_t{period_bytes_} + consumed, kReceiveWindowBytesMax));
  const Duration elapsed = now - period_began_;
  if (elapsed < period) return std::max(period_bytes_, previous_period_bytes_);
  previous_period_bytes_ = static_cast<std::uint32_t>(std::exchange(period_bytes_, 0) * period / elapsed);
  period_began_ = now;
  return previous_period_bytes_;
}

std::size_t ReceiveWindow::refill(const Conditions& conditions) {
  const std::size_t needed =
      kRoundTripsPerWindow * bytes_per_period(conditions.now, conditions.round_trip + kSchedulingDelay);
  // Equal readers converge on equal windows, and leave something for the next one.
  const std::size_t allowed =
      std::max(kReceiveWindowBytesAssured, conditions.initial_bytes + (conditions.free_bytes + extra_) / 4);
  const std::size_t wanted =
      std::max(std::min({needed, allowed, kReceiveWindowBytesMax}), conditions.initial_bytes);
  const std::int64_t size = std::max(static_cast<std::int64_t>(wanted), conditions.promised_bytes);
  extra_ = static_cast<std::uint32_t>(static_cast<std::size_t>(size) - conditions.initial_bytes);
  refill_after_ = static_cast<std::uint32_t>(size / 4);
  return static_cast<std::size_t>(size - conditions.promised_bytes);
}

}  // namespace mesh::net
