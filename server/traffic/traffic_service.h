// Records and serves the traffic history. The leader merges the agents' reports into steps, the followers
// pull the closed steps from it, and every server stores them.
//
// Thread: the raft loop. Reports are decoded and merged on a dedicated thread, and the store has another.
#pragma once

#include "model/problems/probe_permits.h"
#include "model/problems/problem_list.h"
#include "net/loop/timer.h"
#include "net/loop/work_queue.h"
#include "server/rpc/service_parts.h"
#include "server/traffic/encoded_report.h"
#include "server/traffic/traffic_intake.h"
#include "server/traffic/traffic_store.h"

namespace mesh::server {

inline constexpr std::size_t kTrafficReadsMax = 32;
inline constexpr std::size_t kTrafficQueuedBytesMax = std::size_t{32} << 20;  // of encoded reports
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
  // loop's next iteration. The steps omit people, whose denials and absences say nothing about a service.
  void subscribe(UniqueFunction<void(model::TrafficStepPtr)> subscriber);
  // `covered` tells whether every host could report the step with that start. If not, a step that ends within
  // kTrafficWarmUp of this server's election becomes a gap.
  void set_coverage_check(UniqueFunction<bool(WallTime)> covered) { covered_ = std::move(covered); }

 private:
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
  void publish_paced(const model::TrafficStepPtr& stored, UniqueFunction<void()> then);
  void on_pace_timer();
  void on_timer();

  // As the leader.
  void history(Request<model::TrafficQuery>& request, net::RpcReply reply);
  void report(Request<EncodedReport<model::TrafficReport>>& request, net::RpcReply reply);
  [[nodiscard]] Status permit_probe(Request<model::ProblemsRequest>& request);
  void open_step(Duration lag);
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
  bool replay_started_ = false;
  bool replaying_ = true;  // until it has ended
  PacedStep paced_{};
  std::pair<std::uint64_t, raft::ServerId> leadership_{};  // the term and its leader

  std::shared_ptr<TrafficIntake>
      intake_;  // null unless this server is the leader; used by the jobs of `cpu_`
  WallTime open_start_{};
  MonoTime close_at_{};
  Duration hold_range_{};  // for the reports that are scheduled during the open step
  Duration close_lag_{};   // by which holds delay the closing of that step
  MonoTime elected_at_{};
  model::ProbePermits probes_;
  WallTime until_{};            // the end of the last stored step or gap
  std::set<std::string> shed_;  // the members whose latest report in the open step was rejected
  Counter missing_;
  std::size_t recording_ = 0;                   // steps
  std::map<std::string, WaitingPull> waiting_;  // by follower

  TrafficPull position_;
  std::unique_ptr<net::RpcCall> call_;

  net::Timer timer_;
  net::Timer pace_timer_;
  // The allocator retains each thread's peak, so in a shared pool every thread would keep a step's memory.
  net::WorkerPool cpu_thread_{"traffic", 1};
  net::WorkerPool disk_thread_{"traffic-disk", 1};
  net::WorkQueue cpu_{parts_.loop.ref(),
                      cpu_thread_,
                      {.what = "traffic reports", .capacity = kTrafficQueuedBytesMax, .window = 32}};
  net::WorkQueue disk_{
      parts_.loop.ref(), disk_thread_, {.what = "traffic queries", .capacity = kTrafficReadsMax}};
};

}  // namespace mesh::server
