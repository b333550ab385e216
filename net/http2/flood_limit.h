// Limits the peer's control frames and empty frames. Time and useful traffic in either direction pay for
// them. The class does no I/O.
#pragma once

#include <cstddef>

#include "base/time.h"
#include "base/token_bucket.h"

namespace mesh::net {

class FloodLimit {
 public:
  explicit FloodLimit(MonoTime now) : time_(now) {}

  // Charges for a frame that carries nothing. If that fails, call advance() and try once more. This order
  // saves a clock reading for nearly every frame.
  [[nodiscard]] bool try_take() { return tokens_.try_take(time_, kFrameCost); }
  void advance(MonoTime now) { time_ = now; }

  void on_data_received(std::size_t bytes) { earn(static_cast<double>(bytes) / kBytesPerFrame); }
  void on_headers_sent() { earn(kFramesPerMessage); }
  // gRPC measures the path with a ping for each message. A message that a tiny window splits into many frames
  // earns no more (CVE-2019-9511).
  void on_data_sent(std::size_t bytes, bool ends_message) {
    earn(static_cast<double>(bytes) / kBytesPerFrame + (ends_message ? kFramesPerMessage : 0));
  }

  // Whether the peer provokes frames, such as resets, without reading them (CVE-2019-9514).
  [[nodiscard]] static bool piles_up(std::size_t unsent_frames, std::size_t streams) {
    return unsent_frames > kUnsentFramesMax + kUnsentFramesPerStream * streams;
  }

 private:
  static constexpr std::size_t kBurst = 4096;
  static constexpr std::size_t kFramesPerSecond = 2000;
  static constexpr Duration kFrameCost = TokenBucket::cost(1, kFramesPerSecond);
  static constexpr double kBytesPerFrame = 2048;
  // Peers send a WINDOW_UPDATE, PING or RST_STREAM (NO_ERROR) for each exchange.
  static constexpr double kFramesPerMessage = 3;
  static constexpr std::size_t kUnsentFramesMax = 4096;
  static constexpr std::size_t kUnsentFramesPerStream = 4;

  void earn(double frames) { tokens_.refund(duration_cast<Duration>(frames * kFrameCost)); }

  TokenBucket tokens_{TokenBucket::cost(kBurst, kFramesPerSecond)};
  MonoTime time_;
};

}  // namespace mesh::net
