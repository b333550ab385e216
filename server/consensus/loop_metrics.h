// Measures the CPU time of each turn of the raft loop. A long turn delays heartbeats and can cause an
// election.
//
// Thread: the raft loop.
#pragma once

#include <optional>

#include "base/telemetry/metrics.h"
#include "net/loop/turn_hook.h"

namespace mesh::server {

inline constexpr Duration kLongestTurnPeriod = minutes(1);

// The longest duration of the current and the previous period.
class RecentMaximum {
 public:
  Duration add(Duration value, MonoTime now);

 private:
  Duration previous_{};
  Duration current_{};
  MonoTime period_end_{};
};

class LoopMetrics {
 public:
  LoopMetrics(net::Loop& loop, MetricRegistry& registry);

 private:
  void on_turn_end();

  net::Loop& loop_;
  std::shared_ptr<std::atomic<Duration>> busy_ = std::make_shared<std::atomic<Duration>>();
  Gauge longest_turn_;
  RecentMaximum longest_;
  std::optional<Duration> cpu_time_;  // of the thread, at the end of the last turn
  net::TurnHook turn_end_;
};

}  // namespace mesh::server
