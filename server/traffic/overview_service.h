// Serves the mesh-wide health summary.
//
// Thread: the raft loop. The work is on the CPU pool.
#pragma once

#include "model/catalog/health_summary.h"
#include "net/loop/work_queue.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

inline constexpr std::size_t kOverviewReadsMax = 32;

class OverviewService final : public Service {
 public:
  explicit OverviewService(ServiceParts parts) : parts_(std::move(parts)) {}

  void serve(RpcService& rpc) override;

 private:
  void summary(Request<model::SummaryRequest>& request, net::RpcReply reply);
  void compute(const Caller& caller, UniqueFunction<Bytes()> job, net::RpcReply reply);

  ServiceParts parts_;
  net::WorkQueue queue_{
      parts_.loop.ref(), net::WorkerPool::cpu(), {.what = "summary queries", .capacity = kOverviewReadsMax}};
};

}  // namespace mesh::server
