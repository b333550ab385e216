// Schedules the hosts' traffic reports, and turns them into steps for one leader: it validates and merges
// them, and counts those that are missing. No I/O; one thread at a time.
#pragma once

#include <functional>
#include <set>

#include "model/cluster/member.h"
#include "model/telemetry/traffic_report_reader.h"
#include "server/traffic/fair_traffic_table.h"
#include "server/traffic/report_filter.h"

namespace mesh::server {

inline constexpr std::size_t kTrafficReportsPerSecond = 500;   // more hosts get another second
inline constexpr Duration kTrafficReportAwaited = minutes(5);  // after a host's last report

// How much longer than kTrafficReportWindow a step stays open in a cluster of this size.
[[nodiscard]] Duration traffic_hold_range(std::size_t hosts);
// The host collects its counts in the first second after a step, and holds them for up to `hold_range`.
[[nodiscard]] model::TrafficReportResponse next_traffic_report(std::string_view node_id, Duration hold_range,
                                                               WallTime now);

class TrafficIntake {
 public:
  struct Arrival {
    std::string node_id{};
    std::shared_ptr<const model::Member> member{};  // null only if not `restricted`
    bool restricted = false;                        // to the services that the member may run
    bool forwards = false;                          // it is enabled for people
    MonoTime received{};
    MonoTime next_due{};
  };
  struct Closing {
    WallTime start{};
    MonoTime now{};
    bool is_gap = false;
    std::set<std::string> shed{};  // the hosts whose latest report was rejected
    std::function<bool(const std::string& node_id)> is_up{};
  };

  // Ignores the counts that were collected before `start`.
  explicit TrafficIntake(MonoTime start) { filter_.start_at(start); }

  // Removes the invalid parts from `report`. Errors: Invalid.
  [[nodiscard]] Status add(const Arrival& arrival, model::TrafficReport& report);
  // Returns everything that was added since the previous call.
  [[nodiscard]] model::TrafficStep close(const Closing& closing);

  model::TrafficReportReader reader;  // for the reports to add

 private:
  // A host that has announced another report.
  struct Awaited {
    MonoTime due{};
    MonoTime until{};
    bool counted = false;  // as missing, so that its late reports do not count again
  };

  TrafficReportFilter filter_;
  FairTrafficTable table_;
  std::map<std::string, Awaited> awaited_;  // by node ID
  MonoTime closed_at_{};
  std::uint32_t late_ = 0;  // reports that nobody had missed until they arrived
};

}  // namespace mesh::server
