// The traffic that the leader has not acknowledged yet, and the bounded report made from it. No I/O.
#pragma once

#include <deque>

#include "model/telemetry/traffic_history.h"

namespace mesh::agent {

inline constexpr Duration kTrafficBacklogTime = minutes(1);
// Per pair in a report. Further values are summed as kOtherSlices.
inline constexpr std::size_t kReportedInstancesMax = 32;  // also hosts
inline constexpr std::size_t kReportedValuesMax = 16;     // of each other dimension
// Per report, which servers accept up to 2 MiB encoded and 8 MiB decoded. Further pairs have no slices.
inline constexpr std::size_t kReportedSlicesMax = 8192;
inline constexpr std::size_t kReportedSliceBytesMax = std::size_t{512} << 10;

// Adds up equal pairs and slices, and applies the limits. Pairs with errors take precedence.
[[nodiscard]] model::TrafficReport merge_traffic(std::vector<model::PairCounts> parts);

class TrafficBacklog {
 public:
  // Times must never decrease.
  void add(std::vector<model::PairCounts> parts, MonoTime now);
  // Everything that was added within kTrafficBacklogTime and not acknowledged.
  [[nodiscard]] model::TrafficReport report(MonoTime now);
  // Forgets what the latest report() contained.
  void acknowledge();

 private:
  struct Batch {
    MonoTime added;
    model::TrafficReport traffic;
    bool reported = false;
  };
  std::deque<Batch> batches_;  // oldest first
};

}  // namespace mesh::agent
