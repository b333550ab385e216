// The order and size of a connection's writes, so that a small message does not wait behind a transfer.
// nghttp2 always prefers the oldest stream. Allowing each stream one frame per round makes it round-robin.
// The class does no I/O.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "base/time.h"
#include "net/http2/stream_state.h"

namespace mesh::net {

class WritePacer {
 public:
  enum class Turn : std::uint8_t {
    Wait,   // for the next round
    Small,  // the stream may send, and does not use up its turn
    Bulk,   // the stream may send one frame
  };

  [[nodiscard]] Turn take_turn(const Http2StatePtr& state) {
    if (state->had_turn) return Turn::Wait;
    if (state->queue.bytes() < kWriteBytesMin) return Turn::Small;
    state->had_turn = true;
    round_.push_back(state);
    return Turn::Bulk;
  }
  [[nodiscard]] bool in_round() const { return !round_.empty(); }
  // A round continues while the connection is blocked, unless a succession of new streams would extend it
  // forever.
  [[nodiscard]] bool can_end_round(bool blocked, std::size_t streams) const {
    return !blocked || round_.size() > 2 * streams;
  }
  // Calls `resume` with the ID of each stream that was waiting for the next round. True if there was one.
  template <class Resume>
  [[nodiscard]] bool end_round(Resume resume) {
    bool resumed = false;
    for (const Http2StatePtr& state : round_) {
      state->had_turn = false;
      const bool has_output = state->core != nullptr && (state->queue.bytes() != 0 || state->ending);
      if (!has_output || !std::exchange(state->deferred, false)) continue;
      resume(state->id);
      resumed = true;
    }
    round_.clear();
    return resumed;
  }

  // How much to gather before a write.
  [[nodiscard]] std::size_t write_bytes() const { return write_bytes_; }
  [[nodiscard]] bool is_resize_due(MonoTime now) const { return now >= next_resize_; }
  // Written bytes cannot be overtaken, so a write holds about 10 ms of data. True if the size has changed.
  [[nodiscard]] bool resize(std::size_t bytes_per_second, MonoTime now) {
    next_resize_ = now + kResizeInterval;
    const std::size_t bytes = std::clamp(bytes_per_second / kWritesPerSecond, kWriteBytesMin, kWriteBytesMax);
    return std::exchange(write_bytes_, bytes) != bytes;
  }

 private:
  static constexpr std::size_t kWriteBytesMin = std::size_t{4} * 1024;
  static constexpr std::size_t kWriteBytesMax = std::size_t{256} * 1024;
  static constexpr std::size_t kWritesPerSecond = 100;
  static constexpr Duration kResizeInterval = milliseconds(100);

  std::size_t write_bytes_ = std::size_t{128} * 1024;
  std::vector<Http2StatePtr> round_;  // the streams that have had their turn
  MonoTime next_resize_{};
};

}  // namespace mesh::net
