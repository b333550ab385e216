// What a RaftHost tells of its core, its log and its writes. Thread: the raft loop, but for the two of the log's writes,
// which the log thread sets.
#pragma once

#include "base/telemetry/metrics.h"
#include "raft/core.h"

namespace mesh::server {

struct HostMetrics {
  // A null registry counts nowhere.
  explicit HostMetrics(MetricRegistry* registry);

  // After a step.
  void show(const raft::Core& core, std::size_t writes_waiting);

  Gauge leader;
  Gauge term;
  Gauge commit_index;
  Gauge applied_index;
  Gauge log_entries;
  Gauge log_damaged;
  Gauge writes_waiting;
  Gauge disk_full;
  Gauge disk_slow;
  Gauge log_write_p99;
  Gauge state_damaged;
  Gauge tables_damaged;
  Gauge states_differ;
  Counter states_given_up;
  Counter elections;
  Counter leaderships;
  Counter snapshots_sent;
  Counter snapshots_installed;
  Histogram commit;     // from the leader's log until applied there
  Histogram log_write;  // on the log thread
  Gauge log_bytes;      // likewise

 private:
  raft::Role role_ = raft::Role::Follower;
  bool state_lost_ = false;
};

}  // namespace mesh::server
