// The server part of a process: raft loop, stores, state machine, RPC. Agents of this process reach it by connect();
// others over TLS (listen).
//
// Thread: made, opened, started, stopped and destroyed by the main thread; connect() any thread after open().
#pragma once

#include <memory>

#include "agent/identity/node_files.h"
#include "agent/proxy/snapshot/snapshot.h"
#include "base/function.h"
#include "base/telemetry/metrics.h"
#include "base/result.h"
#include "daemon/process/loop_thread.h"
#include "daemon/frontend/rpc_port.h"
#include "federation/inbound_control.h"
#include "model/config/config.h"
#include "net/rpc/rpc.h"
#include "net/rpc/rpc_local.h"
#include "server/server.h"

namespace mesh::daemon {

class ServerPart {
 public:
  explicit ServerPart(MetricRegistry& metrics) : metrics_(metrics), thread_("raft") {}
  ~ServerPart() { stop(); }
  ServerPart(const ServerPart&) = delete;
  ServerPart& operator=(const ServerPart&) = delete;

  // Blocks while the stores are read. on_fatal: on the raft loop; a store failed for good and the process should end.
  // Errors: Server::open's.
  Status open(server::ServerOptions options, UniqueFunction<void(const Error&)> on_fatal);
  // Opens the RPC port for other hosts. REQUIRES open(), before start(). Errors: RpcTlsListener::listen's.
  Status listen(const model::Config& config, const agent::NodeRecord& record, net::HandshakePool& pool);
  // For connections between servers, in both directions.
  [[nodiscard]] net::HandshakePool& server_handshakes();
  // Under which certificate the RPC port serves, and other servers are dialled, from now on. Any thread, between open() and
  // stop().
  void set_identities(const proxy::Identities& identities);
  // What gossip tells; from the first call on the server judges its nodes' health. Any thread.
  void gossip_started();
  void on_member(const gossip::MemberEvent& event);
  // Before start(). `connect` returns a channel to the agent of this process, for the given loop.
  void relay_reads(const std::function<std::unique_ptr<net::RpcChannel>(net::Loop&)>& connect);
  void start();
  // Hands leadership over, cancels what waits, makes the tables durable, ends the thread; gives up waiting after some seconds.
  void stop();

  [[nodiscard]] net::Loop& loop() { return thread_.loop(); }
  // REQUIRES open(), before start(): then it is the raft loop's.
  [[nodiscard]] server::Server& server() { return *server_; }
  // A channel for callers of this process on client_loop.
  [[nodiscard]] std::unique_ptr<net::RpcChannel> connect(net::Loop& client_loop) const;
  // Takes connections from peer clusters, on any thread.
  [[nodiscard]] federation::InboundControlHandler peer_handler();
  // For the agent of this process, which holds no copy of its own.
  [[nodiscard]] std::shared_ptr<const Monitor<model::Catalog>> shared_catalog() const { return catalog_; }

 private:
  MetricRegistry& metrics_;
  std::shared_ptr<Monitor<model::Catalog>> catalog_ = std::make_shared<Monitor<model::Catalog>>();
  std::optional<net::HandshakePool> server_handshakes_;
  LoopThread thread_;
  std::unique_ptr<server::Server> server_;
  std::unique_ptr<net::LocalRpcListener> local_;
  std::unique_ptr<RpcPort> port_;
};

}  // namespace mesh::daemon
