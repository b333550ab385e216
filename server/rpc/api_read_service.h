// Connects an agent's forwarded API read to the agent in this process, which has the complete catalog.
//
// Thread: the raft loop.
#pragma once

#include <list>

#include "base/byte_quota.h"
#include "model/rpc/remote_read.h"
#include "server/rpc/service_parts.h"

namespace mesh::server {

inline constexpr std::size_t kApiReadsMax = 16'000;
inline constexpr std::size_t kApiReadRequestsBytesMax = std::size_t{64} << 20;

class ApiReadService final : public Service {
 public:
  ApiReadService(ServiceParts parts, std::unique_ptr<net::RpcChannel> local_agent);
  ~ApiReadService() override;

  void serve(RpcService& rpc) override;
  void on_changes(const model::ChangeSet& changes) override;
  void on_loaded() override { changed_at_ = parts_.state().catalog().index(); }

 private:
  struct Pipe;

  void start(Request<model::ApiReadRequest>& request, PendingStream pending);

  ServiceParts parts_;
  std::unique_ptr<net::RpcChannel> local_agent_;
  FairQuota quota_{kApiReadsMax};
  ByteQuota request_bytes_{kApiReadRequestsBytesMax};
  std::list<Pipe> pipes_;
  std::uint64_t changed_at_ = 0;  // the last change to a catalog table
};

}  // namespace mesh::server
