// Collects hosts' traffic by API operation and consumer at the leader, and serves it together with the
// consumers' replicated counts. The traffic starts empty with each leader.
//
// Thread: the raft loop. Reports and queries are processed on the CPU pool.
#pragma once

#include "net/loop/work_queue.h"
#include "server/rpc/service_parts.h"
#include "server/traffic/encoded_report.h"
#include "server/usage/api_traffic_window.h"

namespace mesh::server {

inline constexpr std::size_t kApiTrafficQueuedBytesMax = std::size_t{16} << 20;

class ApiUsageService final : public Service {
 public:
  explicit ApiUsageService(ServiceParts parts) : parts_(std::move(parts)) {}
  void serve(RpcService& rpc) override;
  void on_role() override;

 private:
  void report(Request<EncodedReport<model::ApiTrafficReport>>& request, net::RpcReply reply);
  void read(Request<model::ApiUsageQuery>& request, net::RpcReply reply);
  // Responds with the result of `job`, which runs on the pool.
  void respond(const AnyRequest& request, std::size_t cost, UniqueFunction<Result<Bytes>()> job,
               net::RpcReply reply);

  ServiceParts parts_;
  std::shared_ptr<ApiTrafficWindow> window_;  // only on the leader; used by the jobs of `work_`
  net::WorkQueue work_{
      parts_.loop.ref(),
      net::WorkerPool::cpu(),
      {.what = "API traffic reports and queries", .capacity = kApiTrafficQueuedBytesMax, .window = 8}};
};

}  // namespace mesh::server
