// What this host's egress policies refuse and count, as meshd-steer reports it: lines in the log, and a metric. Agent loop only.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "base/telemetry/metrics.h"
#include "base/time.h"
#include "daemon/steer/protocol.h"

namespace mesh::daemon {

inline constexpr Duration kEgressToldAgainAfter = minutes(10);  // of one program and destination
inline constexpr std::size_t kEgressToldMax = 1024;

class EgressLog {
 public:
  explicit EgressLog(MetricRegistry& metrics);

  void take(const steer::EgressReport& report, MonoTime now);
  [[nodiscard]] const steer::EgressReport& last() const { return last_; }

 private:
  [[nodiscard]] bool is_news(const std::string& what, MonoTime now);

  CounterFamily connections_;
  std::map<std::string, std::uint64_t> counted_;  // of each policy, as last reported
  std::map<std::string, MonoTime> told_;
  steer::EgressReport last_;
};

}  // namespace mesh::daemon
