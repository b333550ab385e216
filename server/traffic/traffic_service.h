// Serves the traffic history. The leader keeps the history in memory.
//
// Thread: the raft loop. The work, and the traffic table, are on the CPU pool.
#pragma once

#include "model/telemetry/traffic_history.h"
#include "net/loop/work_queue.h"
#include "server/rpc/service_parts.h"
#include "server/traffic/fair_traffic_table.h"

namespace mesh::server {

inline constexpr std::size_t kTrafficReadsMax = 32;
inline constexpr std::size_t kTrafficQueuedPairsMax = 65'536;

class TrafficService final : public Service {
 public:
  explicit TrafficService(ServiceParts parts) : parts_(std::move(parts)) {}

  void serve(RpcService& rpc) override;
  void on_role() override;
  // Calls `subscriber` on the raft loop for each closed step in order, empty steps too.
  void subscribe(UniqueFunction<void(model::TrafficStepPtr)> subscriber) {
    subscribers_.push_back(std::move(subscriber));
  }

 private:
  void history(Request<model::TrafficQuery>& request, net::RpcReply reply);
  [[nodiscard]] Result<model::TrafficReportResponse> report(Request<model::TrafficReport>& request);
  void compute(const Caller& caller, UniqueFunction<Bytes()> job, net::RpcReply reply);
  void flush();
  // The wall clock at the election plus monotonic time, so that it never steps.
  [[nodiscard]] WallTime now() const { return elected_wall_ + (parts_.loop.now() - elected_); }

  ServiceParts parts_;
  std::vector<UniqueFunction<void(model::TrafficStepPtr)>> subscribers_;
  std::uint64_t term_ = 0;  // 0 unless this server is the leader
  WallTime elected_wall_{};
  MonoTime elected_{};
  std::shared_ptr<FairTrafficTable> table_;
  std::map<std::string, model::TrafficReport> queued_;  // by member
  std::size_t queued_pairs_ = 0;
  bool flushing_ = false;
  net::WorkQueue queue_{parts_.loop.ref(),
                        net::WorkerPool::cpu(),
                        {.what = "traffic queries", .capacity = kTrafficReadsMax}};
};

}  // namespace mesh::server
