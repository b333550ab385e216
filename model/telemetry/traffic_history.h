// The traffic per service pair: the agents' reports, the recorded steps and queries over them. No I/O; one
// thread.
#pragma once

#include "model/acl/viewer.h"
#include "model/telemetry/traffic_slice.h"

namespace mesh::model {

inline constexpr std::string_view kTrafficReportPath = "/mesh.Server/TrafficReport";
inline constexpr std::string_view kTrafficHistoryPath = "/mesh.Server/TrafficHistory";

inline constexpr Duration kTrafficStep = seconds(10);
inline constexpr Duration kTrafficFinePeriod = minutes(5);  // longer periods use steps of a minute
inline constexpr Duration kTrafficPeriodMax = hours(24);
inline constexpr Duration kTrafficReportWindow = seconds(2);  // reports are due this soon after a step ends
// A large fleet's reports are spread over several seconds, which extends that window.
inline constexpr Duration kTrafficHoldMax = seconds(7);
inline constexpr std::size_t kTrafficPairsMax = 8192;
inline constexpr std::size_t kTrafficReportPairsMax = 4096;
inline constexpr std::size_t kTrafficGroupsMax = 4096;  // twice as many if they have errors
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
#define MESH_TRAFFIC_STEP_FIELDS(F)                                                                          \
  F(1, WallTime, start, "Start", "")                                                                         \
  F(2, ListOf<PairCounts>, pairs, "Pairs", "each pair once, with every column")                              \
  F(3, bool, truncated, "Truncated", "pairs were dropped")                                                   \
  F(4, std::uint64_t, recorded, "Recorded", "bit N: includes the Nth step from Start; a rollup has several") \
  F(5, std::uint32_t, missing_reports, "MissingReports", "that were shed or late")
struct TrafficStep {
  MESH_MESSAGE(TrafficStep, MESH_TRAFFIC_STEP_FIELDS)
};
using TrafficStepPtr = std::shared_ptr<const TrafficStep>;

#define MESH_TRAFFIC_REPORT_FIELDS(F)                                                                \
  F(1, ListOf<PairCounts>, pairs, "Pairs", "growth since the previous report")                       \
  F(2, std::uint64_t, sender, "Sender", "random for each process")                                   \
  F(3, std::uint64_t, sequence, "Sequence", "from 1; zero from released agents, which never repeat") \
  F(4, Duration, age, "Age", "since the counts were collected")                                      \
  F(5, bool, continues, "Continues", "the next step has a report too, even without traffic")
struct TrafficReport {
  MESH_MESSAGE(TrafficReport, MESH_TRAFFIC_REPORT_FIELDS)
};

#define MESH_TRAFFIC_REPORT_RESPONSE_FIELDS(F)                      \
  F(1, Duration, next, "Next", "time until the next report is due") \
  F(2, Duration, hold, "Hold", "collect the counts this long before they are due")
struct TrafficReportResponse {
  MESH_MESSAGE(TrafficReportResponse, MESH_TRAFFIC_REPORT_RESPONSE_FIELDS)
};

#define MESH_TRAFFIC_QUERY_FIELDS(F)                      \
  F(1, Viewer, viewer, "Viewer", "")                      \
  F(2, Duration, since, "Since", "")                      \
  F(3, std::string, service, "Service", "at either end")  \
  F(4, std::string, source, "Source", "")                 \
  F(5, std::string, destination, "Destination", "")       \
  F(6, WallTime, from, "From", "replaces Since if set")   \
  F(7, WallTime, to, "To", "unset: the last closed step") \
  F(8, std::string, by, "By", "a TrafficDimension, or empty")
struct TrafficQuery {
  MESH_MESSAGE(TrafficQuery, MESH_TRAFFIC_QUERY_FIELDS)
};

#define MESH_TRAFFIC_GROUP_FIELDS(F)                                                                         \
  F(1, std::string, name, "Name", "")                                                                        \
  F(2, double, calls, "Calls", "per second")                                                                 \
  F(3, double, errors, "Errors", "share of calls")                                                           \
  F(4, double, retried, "Retried", "per second")                                                             \
  F(5, double, median, "Median", "seconds")                                                                  \
  F(6, double, p99, "P99", "seconds")                                                                        \
  F(7, double, client_errors, "ClientErrors", "share of calls with a 4xx that is not in Errors", kOmitEmpty) \
  F(8, std::optional<double>, mean, "Mean", "seconds per request or turn; absent if not measured",           \
    kOmitEmpty)                                                                                              \
  F(9, std::optional<double>, round_trip, "RoundTrip", "seconds, by host or caller-host", kOmitEmpty)        \
  F(10, std::optional<double>, error_replies, "ErrorReplies", "share of replies; absent if not measured",    \
    kOmitEmpty)
struct TrafficGroup {
  MESH_MESSAGE(TrafficGroup, MESH_TRAFFIC_GROUP_FIELDS)
};

#define MESH_TRAFFIC_GAP_FIELDS(F) \
  F(1, WallTime, from, "From", "") \
  F(2, WallTime, to, "To", "")
struct TrafficGap {
  MESH_MESSAGE(TrafficGap, MESH_TRAFFIC_GAP_FIELDS)
};

#define MESH_TRAFFIC_HISTORY_FIELDS(F)                                                                   \
  F(1, WallTime, from, "From", "")                                                                       \
  F(2, WallTime, to, "To", "")                                                                           \
  F(3, std::uint32_t, step_seconds, "StepSeconds", "")                                                   \
  F(4, bool, filtered, "Filtered", "ACLs hid pairs or names")                                            \
  F(5, bool, truncated, "Truncated", "pairs or groups are missing")                                      \
  F(6, TrafficRates, total, "Total", "")                                                                 \
  F(7, ListOf<TrafficRates>, pairs, "Pairs", "busiest first")                                            \
  F(8, ListOf<TrafficRates>, services, "Services", "by destination")                                     \
  F(9, ListOf<TrafficRates>, series, "Series", "by step")                                                \
  F(10, ListOf<TrafficGroup>, groups, "Groups", "most errors first")                                     \
  F(11, ListOf<TrafficGap>, gaps, "Gaps", "periods that were not recorded")                              \
  F(12, bool, extended, "Extended", "false from released servers, which lack Calls and Groups", kHidden) \
  F(13, std::uint64_t, missing_reports, "MissingReports", "hosts' reports that were shed or late", kOmitEmpty)
struct TrafficHistory {
  MESH_MESSAGE(TrafficHistory, MESH_TRAFFIC_HISTORY_FIELDS)
};

// Rounds down to a multiple of `step`.
[[nodiscard]] WallTime traffic_step_start(WallTime time, Duration step = kTrafficStep);
// Errors: Invalid, with the valid names.
[[nodiscard]] Result<TrafficDimension> parse_traffic_dimension(std::string_view text);

struct TrafficWindow {
  WallTime from;
  WallTime to;    // the last step may be partial
  Duration step;  // of the series
};

// Computes the response to a query from the recorded steps of its window.
class TrafficAggregator {
 public:
  TrafficAggregator(TrafficQuery query, Rights rights, TrafficWindow window);

  // REQUIRES steps in order, each within one step of the window.
  void add(const TrafficStep& step);
  [[nodiscard]] TrafficHistory finish() const;

 private:
  using Names = std::pair<std::string, std::string>;  // source and destination
  struct Row {
    Names shown;  // as the viewer sees them
    bool selected = false;
    TrafficCounts counts{};
  };
  struct Point {
    Duration recorded{};
    TrafficCounts counts{};
  };
  struct Group {
    double retried = 0;
    double client_errors = 0;
    double round_trips = 0;
    double round_trip_micros = 0;
    TrafficCounts counts{};
  };
  using Rows = std::map<Names, Row>;

  [[nodiscard]] Rows::iterator find_row(const PairCounts& pair, Rows::iterator hint);
  [[nodiscard]] bool shows(const TrafficSlice& slice, const Names& shown);
  void add_slices(const PairCounts& pair, const Names& shown);
  [[nodiscard]] std::vector<TrafficGroup> groups(Duration period) const;

  TrafficQuery query_;
  std::optional<TrafficDimension> by_;
  Rights rights_;
  TrafficWindow window_;
  WallTime covered_;  // the end of the last recorded step
  bool truncated_ = false;
  std::uint64_t missing_reports_ = 0;
  Rows rows_;
  std::map<WallTime, Point> points_;
  std::map<std::string, Group> groups_;
  std::vector<TrafficGap> gaps_;
};

}  // namespace mesh::model
