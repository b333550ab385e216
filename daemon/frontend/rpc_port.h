// A server's RPC port. The rpc thread accepts connections and serves agents. A connection from another server
// moves to the raft loop after its handshake, and has separate limits, so that agents cannot crowd it out.
//
// Thread: the main thread, unless noted. Destroy it after the raft loop has stopped.
#pragma once

#include "base/monitor.h"
#include "daemon/process/loop_thread.h"
#include "net/rpc/rpc_tls.h"
#include "server/frontend/frontend.h"
#include "server/server.h"

namespace mesh::daemon {

inline constexpr std::size_t kAgentConnectionsMax = 40'000;  // an agent has two

class RpcPort {
 public:
  struct Parts {
    server::Server& server;
    const net::LocalRpcListener& raft_calls;
    net::HandshakePool& agent_handshakes;
    net::HandshakePool& server_handshakes;
    MetricRegistry& metrics;
    model::ClusterName cluster;
  };

  // Errors: RpcTlsListener::listen's.
  [[nodiscard]] static Result<std::unique_ptr<RpcPort>> open(Parts parts, const net::Endpoint& at);
  ~RpcPort() { thread_.stop(); }
  RpcPort(const RpcPort&) = delete;
  RpcPort& operator=(const RpcPort&) = delete;

  // Before start(). `connect` returns a channel to the agent of this process, for the given loop.
  template <class Connect>
  void relay_reads(const Connect& connect) {
    frontend_.relay_reads(connect(thread_.loop()));
  }
  // REQUIRES that the server has all its services, and that the raft loop does not run yet.
  void start();
  // On the raft loop. Closes the connections that depend on a root that `trust` lacks.
  void set_identity(std::shared_ptr<const net::TlsIdentity> identity,
                    const std::shared_ptr<const net::TrustBundle>& trust);

 private:
  explicit RpcPort(Parts parts);

  // On the rpc loop.
  [[nodiscard]] net::TlsServerOptions tls_options() const;
  [[nodiscard]] bool is_server_address(const net::IpAddress& address) const;
  [[nodiscard]] bool divert(const net::RpcPeer& peer, net::TlsStream& stream);

  // On the raft loop.
  void adopt_server(net::RpcPeer peer, const net::CertificateInfo& certificate, net::HandedStream handed);
  void publish_expired_servers();

  Parts parts_;
  LoopThread thread_{"rpc"};
  Monitor<net::TlsKeyPin> expired_servers_;

  // Of the rpc loop.
  std::shared_ptr<const net::TlsIdentity> identity_;
  std::shared_ptr<const net::TrustBundle> trust_;
  server::Frontend frontend_;
  std::unique_ptr<net::RpcTlsListener> agents_;

  // Of the raft loop.
  std::shared_ptr<const net::TrustBundle> raft_trust_;
  net::RpcHttp2Listener servers_;
  net::TurnHook raft_turn_end_;
};

}  // namespace mesh::daemon
