// The proxy and its worker threads after MeshPart has released them. They keep running while the rest of the
// agent shuts down. Main thread.
#pragma once

#include <list>
#include <memory>

#include "agent/callers/caller_proof.h"
#include "agent/proxy/proxy.h"
#include "daemon/gateway_thread.h"
#include "daemon/process/loop_thread.h"

namespace mesh::daemon {

struct DataPlane {
  DataPlane() = default;
  DataPlane(const DataPlane&) = delete;
  DataPlane& operator=(const DataPlane&) = delete;
  ~DataPlane() {
    for (LoopThread& worker : workers) worker.stop();
  }

  std::unique_ptr<KernelCallerProof> proof;
  std::list<LoopThread> workers;
  std::unique_ptr<proxy::Proxy> proxy;
  std::unique_ptr<GatewayThread> gateway;  // null unless this host is a mesh gateway
};

}  // namespace mesh::daemon
