// PeerListener: serves the connections from one peer's servers, within limits that apply to that peer alone.
// Thread: peering.
#pragma once

#include <list>

#include "federation/peer_trust.h"
#include "net/rpc/rpc_http2.h"
#include "server/peering/call_relay.h"
#include "server/peering/export_stream.h"

namespace mesh::server {

inline constexpr std::size_t kPeerConnectionsMax = 32;
inline constexpr std::size_t kPeerHandshakesPerSecondMax = 20;

class PeerListener {
 public:
  PeerListener(PeeringContext& context, const std::string& peering_id);
  PeerListener(const PeerListener&) = delete;
  PeerListener& operator=(const PeerListener&) = delete;

  // A joining server presents no certificate and can call only Establish.
  void accept(std::unique_ptr<net::Stream> stream, bool joining);
  // Null: the peer is not trusted. Closes the connections that lose trust.
  void set_trust(federation::PeerTrustPtr trust);
  void step(const model::Peering& peering);

 private:
  void adopt(std::unique_ptr<net::TlsStream> stream, bool joining);
  void relay(std::string_view path, net::RpcRequest request, net::RpcReply reply);
  void watch(const net::RpcRequest& request, std::unique_ptr<net::RpcServerStream> stream);

  PeeringContext& context_;
  federation::PeerTrustPtr trust_;
  std::unique_ptr<net::RpcChannel> raft_;
  net::RpcServer methods_;
  net::RpcServer join_methods_;
  net::RpcHttp2Listener connections_;
  net::RpcHttp2Listener join_connections_;
  std::list<std::unique_ptr<net::TlsHandshake>> handshakes_;
  TokenBucket accepts_{seconds(1)};
  TokenBucket joins_{seconds(2)};
  TokenBucket requests_{seconds(1)};
  TokenBucket watches_{seconds(3)};
  CallRelay relay_;
  Projection projection_;  // outlives a stream, so that reconnecting is cheap
  MonoTime projection_expires_at_ = kNever;
  std::unique_ptr<ExportStream> export_;
};

}  // namespace mesh::server
