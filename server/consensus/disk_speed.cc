#include "server/consensus/disk_speed.h"

#include <algorithm>
#include <bit>
#include <numeric>

namespace mesh::server {

// Four buckets from one power of two microseconds to the next.
std::size_t DiskSpeed::bucket_of(Duration took) {
  const auto us = static_cast<std::uint64_t>(std::max<std::int64_t>(duration_cast<microseconds>(took).count(), kSteps));
  const auto power = static_cast<std::size_t>(std::bit_width(us)) - 1;
  const auto step = static_cast<std::size_t>(us >> (power - 2)) % kSteps;
  return std::min(power * kSteps + step, Counts{}.size() - 1);
}

void DiskSpeed::forget(MonoTime now) {
  const std::int64_t newest = now.time_since_epoch() / kSlice;
  const std::int64_t passed = std::min<std::int64_t>(newest - slice_, kSlices);
  for (std::int64_t i = 1; i <= passed; ++i) {
    Counts& oldest = slices_[static_cast<std::size_t>(newest - passed + i) % kSlices];
    for (std::size_t bucket = 0; bucket < oldest.size(); ++bucket) sum_[bucket] -= oldest[bucket];
    oldest = {};
  }
  slice_ = std::max(slice_, newest);
  total_ = std::accumulate(sum_.begin(), sum_.end(), std::uint64_t{0});
}

void DiskSpeed::add(MonoTime now, Duration took) {
  if (now.time_since_epoch() / kSlice != slice_) forget(now);
  const std::size_t bucket = bucket_of(took);
  ++slices_[static_cast<std::size_t>(slice_) % kSlices][bucket];
  ++sum_[bucket];
  ++total_;
  slow_ = often_above(slow_ ? kFit : kSlow);
}

bool DiskSpeed::often_above(Duration limit) const {
  const std::uint64_t above = std::accumulate(sum_.begin() + static_cast<std::ptrdiff_t>(bucket_of(limit)), sum_.end(), std::uint64_t{0});
  return above >= kWritesMin && above * 100 >= total_;
}

Duration DiskSpeed::p99() const {
  std::uint64_t above = 0;
  for (std::size_t bucket = sum_.size(); bucket-- > 0;) {
    above += sum_[bucket];
    if (above == 0 || above * 100 < total_) continue;
    const std::size_t next = bucket + 1;
    return microseconds(((kSteps + next % kSteps) << (next / kSteps)) / kSteps);
  }
  return Duration::zero();
}

}  // namespace mesh::server
