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
  // Overloaded: the process is at its descriptor or task limit.
  static Result<std::unique_ptr<PeeringThread>> start(net::Loop& raft_loop, const net::LocalRpcListener& raft,
                                                      std::vector<std::string_view> methods,
                                                      MetricRegistry* metrics);
  ~PeeringThread();
  PeeringThread(const PeeringThread&) = delete;
  PeeringThread& operator=(const PeeringThread&) = delete;

  // The thread uses this view, or a later one, for every request and response that follows.
  void publish(PeeringView view);
  void accept(federation::InboundControl connection);
  [[nodiscard]] net::RpcChannel& channel() { return *channel_; }

 private:
  class Worker;

  explicit PeeringThread(std::unique_ptr<net::Loop> loop);

  Monitor<std::optional<PeeringView>> next_view_;
  std::unique_ptr<net::Loop> loop_;
  net::HandshakePool pool_{{.threads = 1, .thread_name = "peering-tls"}};
  std::unique_ptr<Worker> worker_;
  std::unique_ptr<net::RpcChannel> channel_;
  Thread thread_;
};

}  // namespace mesh::server
