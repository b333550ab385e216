// Decodes a stream of traffic reports without allocating, by overwriting the previous report. Allocation is
// otherwise half of what a report costs the leader. No I/O; one thread at a time.
#pragma once

#include "model/telemetry/traffic_history.h"

namespace mesh::model {

// Each report can leave up to 1 MiB of spare capacity, so the reader regularly frees all of it.
inline constexpr std::size_t kReusedReportBytesMax = std::size_t{64} << 10;
inline constexpr std::size_t kReusedReportElementsMax = 2048;  // pairs and slices
inline constexpr std::size_t kReportReusesMax = 24;

class TrafficReportReader {
 public:
  // Returns what decode() would, valid until the next call. Returns null if the report is corrupt or above
  // the limits; decode() then has the result or the error.
  [[nodiscard]] TrafficReport* read(ByteView in);

 private:
  TrafficReport report_;
  std::size_t reuses_ = 0;
};

}  // namespace mesh::model
