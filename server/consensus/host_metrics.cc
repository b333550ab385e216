#include "server/consensus/host_metrics.h"

#include <algorithm>
#include <utility>

namespace mesh::server {

HostMetrics::HostMetrics(MetricRegistry* registry) {
  if (registry == nullptr) return;
  leader = registry->gauge({"meshd_raft_leader", "1 while this server is the leader"});
  term = registry->gauge({"meshd_raft_term", "Current Raft term on this server"});
  commit_index = registry->gauge({"meshd_raft_commit_index", "Index of the last entry that this server knows to be committed"});
  applied_index = registry->gauge({"meshd_raft_applied_index", "Index of the last entry that this server has applied"});
  log_entries = registry->gauge({"meshd_raft_log_entries", "Entries in this server's log"});
  log_damaged = registry->gauge({"meshd_raft_log_damaged", "1 while the Raft log is corrupt and has not been repaired by a leader"});
  log_bytes = registry->gauge({"meshd_raft_log_bytes", "Size of the Raft log files, including preallocated space"});
  writes_waiting = registry->gauge({"meshd_raft_writes_waiting", "Writes in flight on this leader"});
  disk_full = registry->gauge({"meshd_raft_disk_full", "1 while writes are rejected because the disk is full"});
  disk_slow = registry->gauge({"meshd_raft_disk_slow", "1 while this server's disk is too slow for a leader"});
  log_write_p99 = registry->gauge({"meshd_raft_log_write_p99_seconds", "99th percentile of Raft log write latency, including the sync, over the last minute"});
  state_damaged = registry->gauge({"meshd_raft_state_damaged", "1 while this server rejects reads because its state is corrupt and is being replaced"});
  tables_damaged = registry->gauge({"meshd_raft_tables_damaged", "1 if the only server's state tables are corrupt on disk and it is serving from memory"});
  states_differ = registry->gauge({"meshd_raft_states_differ", "Servers whose state differs from this leader's"});
  states_given_up = registry->counter({"meshd_raft_states_given_up_total", "Times that corruption was detected in this server's state"});
  elections = registry->counter({"meshd_raft_elections_total", "Elections in which this server was a candidate"});
  leaderships = registry->counter({"meshd_raft_leaderships_total", "Elections that this server won"});
  const auto snapshots = registry->counters({"meshd_raft_snapshots_total", "Raft snapshot transfers started to other servers, and snapshots installed on this server", {"direction"}});
  snapshots_sent = snapshots.with({"sent"});
  snapshots_installed = snapshots.with({"installed"});
  log_write = registry->histogram({"meshd_raft_log_write_seconds", "Time to write a batch to the log and sync it"}, HistogramScale::latency());
  commit = registry->histogram({"meshd_raft_commit_seconds", "Time from appending a write to the leader's log until it is applied"},
                               HistogramScale::latency());
}

void HostMetrics::show(const raft::Core& core, std::size_t waiting) {
  const raft::Role before = std::exchange(role_, core.role());
  const auto stands = [](raft::Role role) { return role == raft::Role::Candidate || role == raft::Role::Leader; };
  if (stands(role_) && !stands(before)) elections.add();
  if (role_ == raft::Role::Leader && before != raft::Role::Leader) leaderships.add();
  leader.set(role_ == raft::Role::Leader ? 1 : 0);
  term.set(static_cast<double>(core.term().value()));
  commit_index.set(static_cast<double>(core.commit().value()));
  applied_index.set(static_cast<double>(core.applied().value()));
  log_entries.set(static_cast<double>(core.last().index.value() - core.base().index.value()));
  log_damaged.set(core.damaged() ? 1 : 0);
  const auto followers = core.followers();
  states_differ.set(static_cast<double>(std::count_if(followers.begin(), followers.end(), [](const auto& each) { return each.state_differs; })));
  if (const bool lost = core.state_lost(); lost != std::exchange(state_lost_, lost)) {
    state_damaged.set(lost ? 1 : 0);
    if (lost) states_given_up.add();
  }
  writes_waiting.set(static_cast<double>(waiting));
}

}  // namespace mesh::server
