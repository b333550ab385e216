// DiskSpeed: how long writes to the log took in the last minute, and whether this disk is too slow to lead with. Slow is a
// matter of several writes, not of one hiccup, and it is over only when the whole minute was well below the limit.
// Pure; one thread.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

#include "base/time.h"

namespace mesh::server {

class DiskSpeed {
 public:
  static constexpr Duration kSlow = milliseconds(100);  // 99 % of the writes should take less
  static constexpr Duration kFit = milliseconds(50);    // and less than this before it is called fit again
  static constexpr std::uint64_t kWritesMin = 5;        // above a limit before it counts as passed

  void add(MonoTime now, Duration took);

  // What 99 % of the writes of the last minute took less than, within 20 %; zero: there were none.
  [[nodiscard]] Duration p99() const;
  [[nodiscard]] bool slow() const { return slow_; }

 private:
  static constexpr Duration kSlice = seconds(10);
  static constexpr std::size_t kSlices = 6;
  static constexpr std::size_t kSteps = 4;  // of a bucket to the next power of two
  using Counts = std::array<std::uint64_t, 40 * kSteps>;

  void forget(MonoTime now);
  [[nodiscard]] static std::size_t bucket_of(Duration took);
  [[nodiscard]] bool often_above(Duration limit) const;

  std::array<Counts, kSlices> slices_{};
  std::int64_t slice_ = 0;  // number of the newest one
  Counts sum_{};
  std::uint64_t total_ = 0;
  bool slow_ = false;
};

}  // namespace mesh::server
