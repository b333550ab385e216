// Records who calls whom in the mesh. The agents report to the leader (agent/reports/flow_history.h), which
// merges their rows and saves the record. Every server stores a copy.
//
// Thread: the raft loop. A dedicated thread decodes the reports and has the ledger.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "base/telemetry/metrics.h"
#include "net/loop/timer.h"
#include "net/loop/work_queue.h"
#include "server/rpc/service_parts.h"
#include "server/traffic/encoded_report.h"
#include "server/traffic/flow_copies.h"
#include "server/traffic/flow_ledger.h"

namespace mesh::server {

inline constexpr std::size_t kFlowQueuedBytesMax = std::size_t{32} << 20;  // of the reports that wait for the ledger
inline constexpr Duration kFlowSaveDelay = seconds(2);      // after a new row; longer for a large record
inline constexpr Duration kFlowSaveEvery = minutes(1);      // if only counts and times have changed

class FlowService final : public Service {
 public:
  FlowService(ServiceParts parts, std::string folder);
  ~FlowService() override;
  FlowService(const FlowService&) = delete;
  FlowService& operator=(const FlowService&) = delete;

  void serve(RpcService& rpc) override;
  void on_role() override;

 private:
  void report(Request<EncodedReport<model::FlowReport>>& request, net::RpcReply reply);
  void read(Request<model::FlowsRequest>& request, net::RpcReply reply);
  void open(FlowCopies::File file);
  void schedule_save(Duration delay);
  void save();
  [[nodiscard]] WallTime next_saved_at() const;
  [[nodiscard]] FlowContext context() const;

  ServiceParts parts_;
  FlowCopies copies_;
  std::pair<std::uint64_t, raft::ServerId> leadership_{};  // the term and its leader
  bool leads_ = false;
  std::shared_ptr<FlowLedger> ledger_;  // a former leader retains it until it is saved
  bool is_open_ = false;                // the ledger has the stored record, and may replace it
  WallTime changed_at_{};
  std::uint64_t changes_ = 0;
  std::uint64_t saved_changes_ = 0;
  Duration save_delay_ = kFlowSaveDelay;
  Counter left_out_;
  net::Timer save_timer_;
  net::WorkerPool thread_{"flows", 1};
  std::optional<net::WorkQueue> work_;
};

}  // namespace mesh::server
