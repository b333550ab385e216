// Samples this host's listeners and direct connections for the flow history, which stores and reports them.
// It lists connections and queries meshd-steer only while a port is guarded or an address is watched.
// Agent loop; the samples are taken on a worker thread.
#pragma once

#include <optional>
#include <string>

#include "agent/callers/caller_watch.h"
#include "agent/capture/direct_calls.h"
#include "agent/capture/direct_counts.h"
#include "agent/reports/flow_history.h"
#include "agent/service.h"
#include "daemon/steering_service.h"
#include "net/loop/timer.h"
#include "net/loop/work_queue.h"

namespace mesh::daemon {

inline constexpr Duration kDirectLookInterval = milliseconds(1500);
// Between samples while no service is observed, no local port is counted, and nothing has just changed.
inline constexpr Duration kDirectQuietInterval = seconds(5);

class DirectWatch final : public agent::AgentService {
 public:
  // All must outlive this object. `steering` is null in `meshd dev`.
  DirectWatch(net::Loop& loop, agent::FlowHistory& history, const agent::CallerWatch& callers,
              const SteeringService* steering);
  ~DirectWatch() override { history_.set_on_watched({}); }

  void on_view(const agent::AgentViewPtr& view) override;

 private:
  struct Plan;
  struct Sample;
  static Sample take_sample(Plan plan);

  void look_soon();
  void look();
  [[nodiscard]] std::string helper_fault() const;
  [[nodiscard]] agent::ConfirmedGuards confirmed_guards() const;
  void record(Sample sample);
  void record_connections(const Sample& sample, WallTime now);
  void record_counts(const agent::DirectCounts& counts, const Sample& sample, WallTime now);
  void identify_callers();

  net::Loop& loop_;
  agent::FlowHistory& history_;
  const agent::CallerWatch& callers_;
  const SteeringService* steering_;
  const std::string cgroup_root_;
  const agent::AgentProcess process_;
  const std::string boot_id_;
  const MonoTime started_at_;
  agent::AgentViewPtr view_;
  agent::FlowHistory::Host host_;
  std::optional<agent::CaptureScope> captures_;  // as meshd-steer last reported them
  std::string count_fault_;                      // why connections to the guarded ports are not recorded
  bool observing_ = false;                       // some service in the cluster
  bool hooked_ = false;                          // meshd-steer may still count dials
  bool looking_ = false;
  bool again_ = false;
  MonoTime quiet_from_{};
  MonoTime next_listing_{};
  MonoTime next_query_{};
  net::Timer timer_;
  net::WorkQueue worker_;  // last, because its destructor waits for the job
};

}  // namespace mesh::daemon
