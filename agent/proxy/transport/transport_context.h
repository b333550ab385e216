// What a worker needs to open connections, and its pools of open ones. Worker loop only.
#pragma once

#include <memory>

#include "agent/proxy/limits/proxy_limits.h"
#include "agent/proxy/snapshot/local_references.h"
#include "agent/proxy/snapshot/socket_guard.h"
#include "agent/proxy/telemetry/tls_failures.h"
#include "agent/proxy/transport/http_pools.h"
#include "agent/proxy/transport/tcp_pool.h"
#include "net/tls/handshake.h"

namespace mesh::proxy {

class TransportContext {
 public:
  // `on_pooled` receives an inbound connection of tcp_pool() when its next stream begins.
  TransportContext(net::Loop& loop, const ProxyLimits& limits, net::HandshakePool& pool,
                   ProxyMetrics& metrics, TcpPool::OnStream on_pooled)
      : loop_(loop),
        limits_(limits),
        metrics_(metrics),
        pool_(pool),
        tcp_pool_(loop, {limits.pooled_max, limits.pool_idle_timeout}, metrics, std::move(on_pooled)) {}

  [[nodiscard]] net::Loop& loop() { return loop_; }
  [[nodiscard]] const ProxySnapshotPtr& snapshot() const { return snapshot_; }
  [[nodiscard]] LocalReferences& references() { return references_; }
  [[nodiscard]] const ProxyLimits& limits() const { return limits_; }
  [[nodiscard]] WorkerMetrics& metrics() { return metrics_; }
  [[nodiscard]] HttpPools& http() { return http_; }
  [[nodiscard]] TcpPool& tcp_pool() { return tcp_pool_; }
  [[nodiscard]] SocketGuard& socket_guard() { return socket_guard_; }
  [[nodiscard]] net::HandshakePool& pool() { return pool_; }
  // Separate from pool(), so that slow handshakes with external peers do not delay the mesh.
  [[nodiscard]] net::HandshakePool& outside_pool() {
    if (outside_pool_ == nullptr)
      outside_pool_ = std::make_unique<net::HandshakePool>(
          net::HandshakePoolOptions{.threads = 1, .thread_name = "outside-tls"});
    return *outside_pool_;
  }

  // Null if nothing records them.
  [[nodiscard]] TlsFailures* tls_failures() { return tls_failures_; }
  void record_tls_failures(TlsFailures& failures) { tls_failures_ = &failures; }

  // Returns the previous snapshot.
  ProxySnapshotPtr set_snapshot(ProxySnapshotPtr snapshot) {
    ProxySnapshotPtr before = std::exchange(snapshot_, std::move(snapshot));
    references_.clear();
    tcp_pool_.update(*before, *snapshot_);
    if (before->sites != snapshot_->sites) http_.update_routes();
    if (before->instances != snapshot_->instances) http_.update_instances();
    return before;
  }

 private:
  net::Loop& loop_;
  const ProxyLimits limits_;
  WorkerMetrics metrics_;
  ProxySnapshotPtr snapshot_ = std::make_shared<const ProxySnapshot>();
  LocalReferences references_;
  net::HandshakePool& pool_;
  std::unique_ptr<net::HandshakePool> outside_pool_;  // created on first use
  TlsFailures* tls_failures_ = nullptr;
  SocketGuard socket_guard_;
  HttpPools http_{*this};
  TcpPool tcp_pool_;
};

}  // namespace mesh::proxy
