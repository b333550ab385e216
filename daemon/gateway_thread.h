// A mesh gateway on a dedicated thread. After a graceful replacement it outlives the agent and drains.
// Main thread.
#pragma once

#include <atomic>

#include "daemon/process/loop_thread.h"
#include "federation/mesh_gateway.h"
#include "net/tls/handshake.h"

namespace mesh::daemon {

class GatewayThread {
 public:
  GatewayThread(std::unique_ptr<net::Loop> loop, MetricRegistry& metrics,
                federation::MeshGatewayOptions options, bool io_uring);
  ~GatewayThread() { thread_.stop(); }

  // Returns the bound address.
  [[nodiscard]] Result<net::Endpoint> start(const net::Endpoint& where, const model::Catalog& catalog,
                                            std::shared_ptr<const net::TlsIdentity> identity);
  void update(const model::Catalog& catalog, std::shared_ptr<const net::TlsIdentity> identity = nullptr);
  // The server in this process is stopping. Control connections for it are closed, so that peers retry.
  void detach_server() { has_server_ = false; }
  void retire();
  [[nodiscard]] bool is_drained() const { return drained_; }
  [[nodiscard]] std::size_t draining_tunnels() const { return draining_tunnels_; }

 private:
  [[nodiscard]] federation::MeshGatewayOptions guard_server(federation::MeshGatewayOptions options);

  std::atomic<bool> has_server_ = true;
  std::atomic<bool> drained_ = false;
  std::atomic<std::size_t> draining_tunnels_ = 0;
  LoopThread thread_;
  net::HandshakePool pool_{{.threads = 1, .thread_name = "gateway-tls"}};
  federation::MeshGateway gateway_;
};

}  // namespace mesh::daemon
