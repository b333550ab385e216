// PeerConnection: an RPC connection to any server of a peer, opened on demand. Thread: peering.
#pragma once

#include "federation/peer_trust.h"
#include "net/rpc/rpc_http2.h"
#include "server/peering/context.h"

namespace mesh::server {

class PeerConnection {
 public:
  using OnStream = UniqueFunction<void(Result<std::unique_ptr<net::Stream>>)>;
  // Opens the stream below TLS. Destroying the result cancels it.
  using Dial = std::function<std::shared_ptr<void>(MonoTime deadline, OnStream)>;
  using OnChannel = UniqueFunction<void(const Result<net::RpcChannel*>&)>;

  // A joining server is `anonymous`, because the peer cannot verify its certificate yet.
  PeerConnection(PeeringContext& context, federation::PeerTrustPtr trust, Dial dial, bool anonymous);
  PeerConnection(const PeerConnection&) = delete;
  PeerConnection& operator=(const PeerConnection&) = delete;

  // Calls `use` immediately if the connection is open. `use` must not destroy this object.
  void with_channel(OnChannel use);
  // Closes the connection if its server is no longer trusted.
  void set_trust(federation::PeerTrustPtr trust);
  // The next use connects again, possibly to another server.
  void close() { channel_.reset(); }

 private:
  void start_tls(Result<std::unique_ptr<net::Stream>> stream);
  void connected(Result<std::unique_ptr<net::TlsStream>> stream);
  [[nodiscard]] bool is_trusted() const;

  PeeringContext& context_;
  federation::PeerTrustPtr trust_;
  Dial dial_;
  bool anonymous_;
  std::vector<OnChannel> waiting_;
  std::shared_ptr<void> dialing_;
  std::unique_ptr<net::TlsHandshake> handshake_;
  std::unique_ptr<net::RpcHttp2Channel> channel_;
  net::CertificateInfo certificate_;
  Bytes root_key_hash_;
};

}  // namespace mesh::server
