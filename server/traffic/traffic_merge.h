// Adds up the counts and slices of service pairs, with a bounded number of slices. No I/O; one thread.
#pragma once

#include "model/telemetry/traffic_history.h"

namespace mesh::server {

// Pairs and slices that have errors may exceed these limits by half.
inline constexpr std::size_t kSlicesPerDimensionMax = 64;             // in one pair
inline constexpr std::size_t kSliceBytesMax = std::size_t{12} << 20;  // of memory, in one step
inline constexpr std::size_t kSliceValueBytesMax = 256;

// Makes a reported pair safe to merge: gives it every column, and removes invalid or unknown slices.
// Unless `reporter` is empty, it also removes the caller-host slices of other hosts.
void sanitize_pair(model::PairCounts& pair, std::string_view reporter);

// The same step if no person has called in it.
[[nodiscard]] model::TrafficStepPtr without_people(const model::TrafficStepPtr& step);

class TrafficMerger {
 public:
  // `held` is the slice memory charged to the pair's reporter, which may use as much as it leaves free.
  // Returns the memory that was added. REQUIRES a pair with every column.
  std::size_t add(const model::PairCounts& pair, std::size_t held = 0);
  // Returns the sorted pairs and starts again. The caller sets the step's times.
  [[nodiscard]] model::TrafficStep take();

 private:
  std::map<std::pair<std::string, std::string>, model::PairCounts> pairs_;  // by source and destination
  std::size_t slice_bytes_ = 0;
  bool truncated_ = false;
};

}  // namespace mesh::server
