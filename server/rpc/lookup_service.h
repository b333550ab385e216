// Serves the DNS lookups that an agent with a partial catalog cannot answer from its subscriptions.
//
// Thread: the loop of its StateSource. The index is built on first use, on the CPU pool.
#pragma once

#include "net/loop/work_queue.h"
#include "server/rpc/lookup_index.h"
#include "server/rpc/service_parts.h"
#include "server/rpc/state_source.h"

namespace mesh::server {

inline constexpr std::size_t kLookupsPendingMax = 1000;
inline constexpr Duration kLookupIndexIdleMax = minutes(10);  // an idle index pins an old catalog version

class LookupService final : public Service {
 public:
  LookupService(net::Loop& loop, const StateSource& source);

  void serve(RpcService& rpc) override;

 private:
  void look_up(Request<model::LookupRequest>& request, net::RpcReply reply);
  void drop_index();

  const StateSource& source_;
  LookupIndex index_;  // used only by jobs
  net::WorkQueue queue_;
  net::Timer idle_;
};

}  // namespace mesh::server
