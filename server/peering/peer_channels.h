// Lets a service call the servers of a peer, and serve calls from them. It works on every server, not only
// on the leader. TLS, framing and per-peer limits run on the peering thread.
//
// Thread: the raft loop, including handlers and completions.
#pragma once

#include "model/peering/peering.h"
#include "net/rpc/rpc.h"

namespace mesh::server {

// Limits on the requests of one peer to one server. Further requests fail with Overloaded.
inline constexpr std::size_t kPeerRequestsPendingMax = 4096;
inline constexpr std::size_t kPeerRequestsPerSecondMax = 2000;
inline constexpr std::size_t kPeerRequestBytesPendingMax = std::size_t{16} << 20;

class PeerChannels {
 public:
  // `peering` is trusted, and valid until the handler returns. The request's body is untrusted input. Its
  // `peer` has the kind Joining, which grants nothing.
  using Handler = std::function<void(const model::Peering& peering, net::RpcRequest, net::RpcReply)>;

  virtual ~PeerChannels() = default;

  // Like RpcChannel::call. Fails with Unavailable, without waiting, if the peer is unknown or unreachable.
  // The request is never retried. The response, including an error's text, is untrusted input.
  [[nodiscard]] virtual std::unique_ptr<net::RpcCall> call(std::string_view alias, net::RpcMethod method,
                                                           Bytes request, MonoTime deadline,
                                                           net::RpcChannel::OnReply on_reply) = 0;
  // Registers a method such as "/mesh.Peer/Forward". Call it from Service::serve().
  virtual void handle(net::RpcMethod method, Handler handler) = 0;
};

}  // namespace mesh::server
