// The last hour of traffic per service pair: the agents' reports and the leader's table. No I/O; one thread.
#pragma once

#include "model/acl/viewer.h"
#include "model/telemetry/traffic_slice.h"

namespace mesh::model {

inline constexpr std::string_view kTrafficReportPath = "/mesh.Server/TrafficReport";
inline constexpr std::string_view kTrafficHistoryPath = "/mesh.Server/TrafficHistory";

inline constexpr Duration kTrafficStep = seconds(10);
inline constexpr Duration kTrafficFinePeriod = minutes(5);  // longer periods use steps of a minute
inline constexpr Duration kTrafficPeriodMax = hours(1);
inline constexpr Duration kTrafficReportWindow = seconds(2);  // reports are due this soon after a step ends
inline constexpr std::size_t kTrafficPairsMax = 8192;         // each takes up to 11 KB
inline constexpr std::size_t kTrafficReportPairsMax = 4096;
inline constexpr std::string_view kHiddenEndpoint = "(hidden)";

#define MESH_PAIR_COUNTS_FIELDS(F)                                  \
  F(1, std::string, source, "Source", "")                           \
  F(2, std::string, destination, "Destination", "")                 \
  F(3, ListOf<std::uint64_t>, counts, "Counts", "by TrafficColumn") \
  F(4, ListOf<TrafficSlice>, slices, "Slices", "none from released agents")
struct PairCounts {
  MESH_MESSAGE(PairCounts, MESH_PAIR_COUNTS_FIELDS)
};

// The traffic of the whole mesh in one step of kTrafficStep. A step that no leader recorded does not exist.
#define MESH_TRAFFIC_STEP_FIELDS(F)  \
  F(1, WallTime, start, "Start", "") \
  F(2, ListOf<PairCounts>, pairs, "Pairs", "each pair once, with every column")
struct TrafficStep {
  MESH_MESSAGE(TrafficStep, MESH_TRAFFIC_STEP_FIELDS)
};
using TrafficStepPtr = std::shared_ptr<const TrafficStep>;

#define MESH_TRAFFIC_REPORT_FIELDS(F) \
  F(1, ListOf<PairCounts>, pairs, "Pairs", "growth since the previous report")
struct TrafficReport {
  MESH_MESSAGE(TrafficReport, MESH_TRAFFIC_REPORT_FIELDS)
};

#define MESH_TRAFFIC_REPORT_RESPONSE_FIELDS(F) \
  F(1, Duration, next, "Next", "time until the next report is due")
struct TrafficReportResponse {
  MESH_MESSAGE(TrafficReportResponse, MESH_TRAFFIC_REPORT_RESPONSE_FIELDS)
};

#define MESH_TRAFFIC_QUERY_FIELDS(F)                     \
  F(1, Viewer, viewer, "Viewer", "")                     \
  F(2, Duration, since, "Since", "")                     \
  F(3, std::string, service, "Service", "at either end") \
  F(4, std::string, source, "Source", "")                \
  F(5, std::string, destination, "Destination", "")
struct TrafficQuery {
  MESH_MESSAGE(TrafficQuery, MESH_TRAFFIC_QUERY_FIELDS)
};

#define MESH_TRAFFIC_HISTORY_FIELDS(F)                               \
  F(1, WallTime, from, "From", "")                                   \
  F(2, WallTime, to, "To", "")                                       \
  F(3, std::uint32_t, step_seconds, "StepSeconds", "")               \
  F(4, bool, filtered, "Filtered", "ACLs hid pairs or names")        \
  F(5, bool, truncated, "Truncated", "the table was full")           \
  F(6, TrafficRates, total, "Total", "")                             \
  F(7, ListOf<TrafficRates>, pairs, "Pairs", "busiest first")        \
  F(8, ListOf<TrafficRates>, services, "Services", "by destination") \
  F(9, ListOf<TrafficRates>, series, "Series", "by step")
struct TrafficHistory {
  MESH_MESSAGE(TrafficHistory, MESH_TRAFFIC_HISTORY_FIELDS)
};

class TrafficTable {
 public:
  // Times passed to the table must never decrease.
  explicit TrafficTable(WallTime now) : started_(now) {}

  // Credits the report to the step whose end is nearest to `now`.
  void add(const TrafficReport& report, WallTime now);
  [[nodiscard]] TrafficHistory read(const TrafficQuery& query, Rights rights, WallTime now) const;

 private:
  struct Slot {
    WallTime start;
    std::array<float, TrafficColumn::End> counts{};
  };
  using Slots = std::vector<Slot>;  // oldest first; a step without traffic has no slot
  struct Pair {
    Slots fine;
    Slots coarse;
  };
  struct Window;

  static void add_to(Slots& slots, const PairCounts& pair, WallTime start, Duration retention);
  [[nodiscard]] Window window(Duration since, WallTime now) const;
  [[nodiscard]] static TrafficCounts sum(const Pair& pair, Window& period);

  WallTime started_;
  WallTime swept_{};
  WallTime dropped_{};
  std::map<std::pair<std::string, std::string>, Pair> pairs_;  // by source and destination
};

}  // namespace mesh::model
