// Keeps a repeated traffic report from being counted twice. No I/O; one thread.
#pragma once

#include <map>

#include "model/telemetry/traffic_history.h"

namespace mesh::server {

class TrafficReportFilter {
 public:
  // Rejects the counts that were collected before `time`: another leader recorded them, or they belong to a
  // gap.
  void start_at(MonoTime time) { start_ = time; }
  // Whether to count the report. Each member's reports must be sent in order.
  [[nodiscard]] bool admit(const std::string& member, const model::TrafficReport& report, MonoTime now);
  // Forgets the members that can no longer repeat a report.
  void expire(MonoTime now);

 private:
  struct Latest {
    std::uint64_t sender = 0;
    std::uint64_t sequence = 0;
    MonoTime received;
  };

  MonoTime start_{};
  std::map<std::string, Latest> latest_;  // by member
};

}  // namespace mesh::server
