// Connects an agent's forwarded API read to the agent in this process, which has the complete catalog.
// That agent also fires the events that siblings send.
//
// Thread: the loop of its StateSource.
#pragma once

#include <list>

#include "base/byte_quota.h"
#include "model/peering/forwarding.h"
#include "model/rpc/remote_read.h"
#include "server/peering/call_relay.h"
#include "server/rpc/service_parts.h"
#include "server/rpc/state_source.h"

namespace mesh::server {

inline constexpr std::size_t kApiReadsMax = 16'000;
inline constexpr std::size_t kApiReadRequestsBytesMax = std::size_t{64} << 20;

class ApiReadService final : public Service {
 public:
  // `node_id` is this server's.
  ApiReadService(const StateSource& source, std::string node_id,
                 std::unique_ptr<net::RpcChannel> local_agent);
  ~ApiReadService() override;

  void serve(RpcService& rpc) override;
  void on_changes(const model::ChangeSet& changes) override;
  void on_loaded() override { changed_at_ = source_.state().catalog().index(); }

 private:
  struct Pipe;

  void start(Request<model::ApiReadRequest>& request, PendingStream pending);
  void fire_event(Request<model::FireEventRequest>& request, net::RpcReply reply);

  const StateSource& source_;
  std::string node_id_;
  std::unique_ptr<net::RpcChannel> local_agent_;
  FairQuota quota_{kApiReadsMax};
  ByteQuota request_bytes_{kApiReadRequestsBytesMax};
  std::list<Pipe> pipes_;
  std::uint64_t changed_at_ = 0;  // the last change to a catalog table
  CallRelay events_;
};

}  // namespace mesh::server
