// Serves agents on a loop of their own, so that no number of them can delay Raft. Watches and reads run here,
// from immutable versions of the state. Every other call waits here for its turn on the raft loop.
//
// Thread: the rpc loop. Create it before either loop runs, and destroy it after both have stopped.
#pragma once

#include "net/rpc/rpc_bridge.h"
#include "server/frontend/state_replica.h"
#include "server/rpc/api_read_service.h"
#include "server/rpc/lookup_service.h"

namespace mesh::server {

class Server;

class Frontend {
 public:
  // `raft_calls` dispatches to server.rpc() on the raft loop.
  Frontend(net::Loop& loop, Server& server, const net::LocalRpcListener& raft_calls, MetricRegistry* metrics);

  // Before start(). See ApiReadService; `local_agent` is a channel for the rpc loop.
  void relay_reads(std::unique_ptr<net::RpcChannel> local_agent);
  // Before the loops run. REQUIRES that the server has all its services.
  void start();

  [[nodiscard]] net::RpcServer& rpc() { return rpc_; }
  [[nodiscard]] const State& state() const { return replica_.state(); }

 private:
  Server& server_;
  net::RpcServer rpc_;
  StateReplica replica_;
  RpcService dispatch_;
  ReadService reads_;
  LookupService lookups_;
  std::optional<ApiReadService> api_reads_;
  net::RpcBridge bridge_;
};

}  // namespace mesh::server
