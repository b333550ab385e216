// The proxy and its worker threads. After a graceful replacement they outlive the agent. Main thread.
#pragma once

#include <list>
#include <memory>

#include "agent/callers/caller_proof.h"
#include "agent/callers/datagram_queue.h"
#include "agent/proxy/proxy.h"
#include "daemon/gateway_thread.h"
#include "daemon/process/loop_thread.h"
#include "model/config/config.h"

namespace mesh::daemon {

struct DataPlane {
  ~DataPlane() {
    for (LoopThread& worker : workers) worker.stop();
  }

  // Binds the listeners. The caller starts the workers.
  [[nodiscard]] Status open(const model::Config& config, net::HandshakePool& pool, MetricRegistry& metrics);
  // The identity that such a process would have as a caller.
  [[nodiscard]] model::ProcessIdentity identify(const proxy::ProxySnapshot& snapshot,
                                                const proxy::CallerFacts& facts);

  std::unique_ptr<KernelCallerProof> proof;
  agent::DatagramQueue datagrams;
  std::list<LoopThread> workers;
  std::unique_ptr<proxy::Proxy> proxy;
  std::unique_ptr<GatewayThread> gateway;  // of a mesh gateway, once its agent has been replaced
  MonoTime next_cgroup_walk{};
};

}  // namespace mesh::daemon
