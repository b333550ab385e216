// Records and serves the traffic history. The leader merges the agents' reports into steps, the followers
// pull the closed steps from it, and every server stores them.
//
// Thread: the raft loop. The open step is on the CPU pool, and the store on the blocking pool.
#pragma once

#include "model/problems/probe_permits.h"
#include "model/problems/problem_list.h"
#include "net/loop/timer.h"
#include "net/loop/work_queue.h"
#include "server/rpc/service_parts.h"
#include "server/traffic/fair_traffic_table.h"
#include "server/traffic/report_filter.h"
#include "server/traffic/traffic_store.h"

namespace mesh::server {

inline constexpr std::size_t kTrafficReadsMax = 32;
inline constexpr std::size_t kTrafficQueuedRowsMax = 131'072;  // pairs and slices
inline constexpr std::size_t kTrafficQueuedStepsMax = 3;
inline constexpr Duration kTrafficReplayPeriod = minutes(15);
inline constexpr Duration kTrafficWarmUp = seconds(20);  // for the agents to reach a new leader

class TrafficService final : public Service {
 public:
  TrafficService(ServiceParts parts, std::string folder);

  void serve(RpcService& rpc) override;
  void on_role() override;
  // Calls `subscriber` on the raft loop for each recorded step in order, empty steps too, beginning with
  // the stored steps of kTrafficReplayPeriod. Start times can go back if the clock does. Subscribe before the
  // loop's next iteration.
  void subscribe(UniqueFunction<void(model::TrafficStepPtr)> subscriber);
  // `covered` tells whether every host could report the step with that start. If not, a step that ends within
  // kTrafficWarmUp of this server's election becomes a gap.
  void set_coverage_check(UniqueFunction<bool(WallTime)> covered) { covered_ = std::move(covered); }

 private:
  struct QueuedReport {
    model::TrafficReport report;
    std::size_t rows = 0;
  };
  struct PacedStep {
    std::weak_ptr<const model::TrafficStep> step;
    MonoTime deadline;
    UniqueFunction<void()> then;
  };
  struct WaitingPull {
    TrafficPull pull;
    net::RpcReply reply;
  };

  void replay(WallTime from, WallTime to);
  void publish(const model::TrafficStepPtr& step);
  void publish_paced(const model::TrafficStepPtr& step, UniqueFunction<void()> then);
  void on_pace_timer();
  void on_timer();

  // As the leader.
  void history(Request<model::TrafficQuery>& request, net::RpcReply reply);
  [[nodiscard]] Result<model::TrafficReportResponse> report(Request<model::TrafficReport>& request);
  [[nodiscard]] Status permit_probe(Request<model::ProblemsRequest>& request);
  void flush();
  void merge_queued();
  void open_step();
  void close_step();
  void record(const model::TrafficStepPtr& step);
  void on_pull(Request<TrafficPull>& request, net::RpcReply reply);
  void send_next(const std::string& follower, WaitingPull waiting);
  void wake_followers();

  // As a follower.
  void seek(WallTime until);
  void pull();
  void on_pulled(const Result<Bytes>& reply);

  ServiceParts parts_;
  std::vector<UniqueFunction<void(model::TrafficStepPtr)>> subscribers_;
  UniqueFunction<bool(WallTime)> covered_;
  std::shared_ptr<TrafficStore> store_;
  bool replaying_ = true;
  PacedStep paced_{};
  std::pair<std::uint64_t, raft::ServerId> leadership_{};  // the term and its leader

  std::shared_ptr<FairTrafficTable> table_;  // null unless this server is the leader
  WallTime open_start_{};
  MonoTime close_at_{};
  MonoTime elected_at_{};
  TrafficReportFilter filter_;
  model::ProbePermits probes_;
  WallTime until_{};                            // the end of the last stored step or gap
  std::map<std::string, QueuedReport> queued_;  // by member
  std::size_t queued_rows_ = 0;
  std::size_t merging_ = 0;                     // batches of reports
  std::size_t recording_ = 0;                   // steps
  std::map<std::string, WaitingPull> waiting_;  // by follower

  TrafficPull position_;
  std::unique_ptr<net::RpcCall> call_;

  net::Timer timer_;
  net::Timer pace_timer_;
  // The allocator retains each thread's peak, so in a shared pool every thread would keep a step's memory.
  net::WorkerPool cpu_thread_{"traffic", 1};
  net::WorkerPool disk_thread_{"traffic-disk", 1};
  net::WorkQueue cpu_{parts_.loop.ref(), cpu_thread_};
  net::WorkQueue disk_{
      parts_.loop.ref(), disk_thread_, {.what = "traffic queries", .capacity = kTrafficReadsMax}};
};

}  // namespace mesh::server
