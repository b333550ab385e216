// Keeps the list of problems and serves it. Every server evaluates, so that a new leader knows when each
// problem began. Only the leader has the hosts' reports and serves the list.
//
// Thread: the raft loop. The evaluation and the responses are computed on the CPU pool.
#pragma once

#include "base/telemetry/info_series.h"
#include "model/problems/problem_list.h"
#include "net/loop/timer.h"
#include "net/loop/work_queue.h"
#include "server/problems/host_report_table.h"
#include "server/problems/rejected_hosts.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

class ReapPlan;
class RejectedJoins;
class TrafficService;

inline constexpr std::size_t kProblemReadsMax = 128;

class ProblemService final : public Service {
 public:
  // The other services outlive it.
  ProblemService(ServiceParts parts, TrafficService& traffic, const ReapPlan& reaping,
                 const RejectedJoins& rejected_joins, const std::string& recording_path = {});

  void serve(RpcService& rpc) override;
  void on_role() override;
  void on_member(const gossip::MemberEvent& event);
  void on_changes(const model::ChangeSet& changes) override;
  void on_loaded() override;
  void on_state_lost() override { state_lost_ = true; }

 private:
  struct Evaluator;
  struct Evaluation {
    std::vector<model::Problem> problems;
    std::vector<std::string> unreported_nodes;
    WallTime traffic_until;  // the end of the newest step; zero without one
    std::string_view gap;    // why problems may be missing although that step is recent, or empty
    bool active = false;     // the result may change with time alone

    // Empty unless problems may be missing.
    [[nodiscard]] std::string stale_reason(WallTime elected, WallTime now) const;
  };

  void read(Request<model::ProblemsRequest>& request, net::RpcReply reply);
  [[nodiscard]] Result<model::HostReportReceipt> report(Request<model::HostReport>& request);
  void on_step(model::TrafficStepPtr step);
  void evaluate();
  void update_gauges();

  ServiceParts parts_;
  const ReapPlan& reaping_;
  const RejectedJoins& rejected_joins_;
  std::shared_ptr<Evaluator> evaluator_;  // used only by the jobs of `evaluations_`
  std::shared_ptr<const Evaluation> current_;
  HostReportTable hosts_;
  RejectedHosts rejected_;
  WallTime elected_{};                        // zero unless this server is the leader
  std::vector<model::TrafficStepPtr> steps_;  // not yet evaluated
  std::uint64_t history_hash_ = 0;            // at the last evaluation
  bool changed_ = false;                      // a report, a join token or this server's role, since then
  bool evaluating_ = false;
  bool state_lost_ = false;
  GaugeFamily gauge_family_;
  GaugeFamily silenced_family_;
  std::vector<Gauge> gauges_;  // empty unless this server is the leader
  Gauge ending_tokens_;
  InfoSeries places_;
  net::Timer timer_;
  net::WorkQueue evaluations_{parts_.loop.ref(), net::WorkerPool::cpu()};
  net::WorkQueue reads_{parts_.loop.ref(),
                        net::WorkerPool::cpu(),
                        {.what = "problem queries", .capacity = kProblemReadsMax, .window = 8}};
};

}  // namespace mesh::server
