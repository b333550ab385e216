// RPC connections over TLS, both ways in: the dialer for rpc_redial.h, and the listener that lets TLS prove who calls
// before RPC hears of it.
//
// Thread: their loop. TLS options are asked for at each connection, so that a replaced identity or trust is used from then
// on. Errors of a handshake: net/tls/handshake.h.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>

#include "base/function.h"
#include "base/telemetry/metrics.h"
#include "base/result.h"
#include "base/time.h"
#include "net/address.h"
#include "net/rpc/rpc_dial.h"
#include "net/rpc/rpc_http2.h"
#include "net/tls/handshake.h"

namespace mesh::net {

class TlsDialer final : public RpcDialer {
 public:
  // `options` is asked at each dial; its deadline is set to the dial's, its ALPN to h2. Null trust and no pinned root: the
  // dial fails with Unavailable. pool must outlive the dials. Without `source`, the kernel chooses the local address.
  TlsDialer(Loop& loop, HandshakePool& pool, std::function<TlsClientOptions()> options, std::optional<IpAddress> source = std::nullopt)
      : loop_(loop), pool_(pool), options_(std::move(options)), source_(source) {}
  [[nodiscard]] std::unique_ptr<RpcDial> dial(const Endpoint& to, MonoTime deadline, OnDone on_done) override;

 private:
  Loop& loop_;
  HandshakePool& pool_;
  std::function<TlsClientOptions()> options_;
  std::optional<IpAddress> source_;
};

struct RpcTlsListenerOptions {
  // Asked at each connection; the deadline is set to handshake_time_max, the ALPN to h2. Null trust: refused (not ready).
  std::function<TlsServerOptions()> tls{};
  // After the handshake; null: no certificate was shown. An error refuses the connection.
  std::function<Result<RpcPeer>(const CertificateInfo*)> peer_of{};
  std::size_t handshakes_max = 1024;            // under way; more are closed at once
  std::size_t handshakes_per_address_max = 64;  // of them from one address
  Duration handshake_time_max = seconds(5);
  RpcHttp2ListenerOptions rpc = {};
  // If this returns a pool for an address, its handshakes use that pool and are exempt from handshakes_max.
  std::function<HandshakePool*(const IpAddress&)> reserved_pool{};
  // Called for each authenticated connection. True: it has taken the connection with hand_over().
  std::function<bool(const RpcPeer&, TlsStream&)> divert{};
};

class RpcTlsListener {
 public:
  // Listens at once. server and pool must outlive it. Errors: StreamListener::listen's.
  static Result<std::unique_ptr<RpcTlsListener>> listen(Loop& loop, const Endpoint& where, HandshakePool& pool,
                                                        RpcServer& server, RpcTlsListenerOptions options);
  ~RpcTlsListener();  // as ~RpcHttp2Listener
  RpcTlsListener(const RpcTlsListener&) = delete;
  RpcTlsListener& operator=(const RpcTlsListener&) = delete;

  [[nodiscard]] const Endpoint& local() const;
  // Ends the connections of peers for which this is true: what proved them is believed no longer.
  void end_if(const std::function<bool(const RpcPeer&)>& untrusted);
  [[nodiscard]] std::size_t connections() const;
  [[nodiscard]] std::size_t handshakes() const;  // under way

 private:
  struct Core;
  explicit RpcTlsListener(std::unique_ptr<Core> core);
  std::unique_ptr<Core> core_;
};

}  // namespace mesh::net
