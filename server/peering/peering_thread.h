// PeeringThread: runs all I/O with peers, and the exporters and importers, away from the raft loop.
//
// Thread: the raft loop owns it and calls its methods.
#pragma once

#include "base/monitor.h"
#include "base/os/thread.h"
#include "federation/inbound_control.h"
#include "server/peering/context.h"

namespace mesh::server {

class PeeringThread {
 public:
  // See PeeringContext. The listener and the registry outlive this object.
  PeeringThread(net::Loop& raft_loop, const net::LocalRpcListener& raft,
                std::vector<std::string_view> methods, MetricRegistry* metrics);
  ~PeeringThread();
  PeeringThread(const PeeringThread&) = delete;
  PeeringThread& operator=(const PeeringThread&) = delete;

  // The thread uses this view, or a later one, for every request and response that follows.
  void publish(PeeringView view);
  void accept(federation::InboundControl connection);
  [[nodiscard]] net::RpcChannel& channel() { return *channel_; }

 private:
  class Worker;

  Monitor<std::optional<PeeringView>> next_view_;
  net::Loop loop_{"peering"};
  net::HandshakePool pool_{{.threads = 1, .thread_name = "peering-tls"}};
  std::unique_ptr<Worker> worker_;
  std::unique_ptr<net::RpcChannel> channel_;
  Thread thread_;
};

}  // namespace mesh::server
