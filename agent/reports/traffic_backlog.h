// Builds bounded traffic reports and holds them until the leader acknowledges them. No I/O.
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

// Reports are numbered and repeated unchanged, so that the leader can recognize one that it has counted.
class TrafficBacklog {
 public:
  explicit TrafficBacklog(std::uint64_t sender) : sender_(sender) {}

  // Times must never decrease. Returns whether there is a report. One with traffic announces another, unless
  // it is the `last`. An empty report ends that series, or the series of a previous process.
  bool add(std::vector<model::PairCounts> parts, MonoTime now, bool last = false);
  // The oldest unacknowledged report within kTrafficBacklogTime, or null. Valid until the next call.
  [[nodiscard]] const model::TrafficReport* next(MonoTime now);
  // Forgets the report that next() returned. REQUIRES one.
  void acknowledge() { batches_.pop_front(); }

 private:
  struct Batch {
    MonoTime added;
    model::TrafficReport traffic;
  };
  std::uint64_t sender_;
  std::uint64_t sequence_ = 0;
  bool announced_ = false;
  std::deque<Batch> batches_;  // oldest first
};

}  // namespace mesh::agent
