// PeerJoin: presents a peering token to the cluster that issued it, and responds with that cluster's
// KeyedPeerSite. It dials the remote gateways directly, because no link exists yet. Thread: peering.
#pragma once

#include "model/peering/protocol.h"
#include "model/peering/token.h"
#include "server/peering/peer_connection.h"

namespace mesh::server {

class PeerJoin {
 public:
  // `request` is an encoded PeeringWriteRequest.
  PeerJoin(PeeringContext& context, const net::RpcRequest& request, net::RpcReply reply);

  [[nodiscard]] bool done() const { return reply_.answered(); }

 private:
  [[nodiscard]] Status start(ByteView request);
  void send(const Result<net::RpcChannel*>& channel);
  [[nodiscard]] Result<Bytes> check_response(const Result<Bytes>& response) const;
  void finish(Result<Bytes> result);

  PeeringContext& context_;
  net::RpcReply reply_;
  MonoTime deadline_;
  model::PeeringToken token_;
  model::Peering peering_;
  std::unique_ptr<PeerConnection> connection_;
  std::unique_ptr<net::RpcCall> call_;
};

}  // namespace mesh::server
