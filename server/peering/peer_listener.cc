#include "server/peering/peer_listener.h"

#include "server/peering/peer_channels.h"

namespace mesh::server {

namespace {

net::RpcHttp2ListenerOptions peer_listener_options() {
  net::RpcHttp2ListenerOptions options;
  options.connections_max = kPeerConnectionsMax;
  options.single_client = true;
  return options;
}

}  // namespace

PeerListener::PeerListener(PeeringContext& context, const std::string& peering_id)
    : context_(context),
      raft_(context.raft.connect(context.loop, {net::RpcPeer::Kind::Joining, peering_id})),
      connections_(context.loop, methods_, peer_listener_options()),
      join_connections_(context.loop, join_methods_, peer_listener_options()) {
  for (const std::string_view path : context.methods)
    methods_.handle({path}, std::bind_front(&PeerListener::relay, this, path));
  methods_.handle_stream({model::kPeerWatchPath}, std::bind_front(&PeerListener::watch, this));
  join_methods_.handle({model::kPeerEstablishPath},
                       std::bind_front(&PeerListener::relay, this, model::kPeerEstablishPath));
}

void PeerListener::accept(std::unique_ptr<net::Stream> stream, bool joining) {
  const PeeringView& view = context_.view;
  const MonoTime now = context_.loop.now();
  if (view.identity == nullptr || view.trust == nullptr || (!joining && trust_ == nullptr)) return;
  if (!(joining ? joins_ : accepts_).try_charge(now, TokenBucket::cost(1, kPeerHandshakesPerSecondMax)))
    return;
  net::TlsServerOptions tls;
  tls.select = [identity = view.identity](std::string_view) { return identity; };
  tls.alpn = {"h2"};
  tls.deadline = now + kPeerCallTimeout;
  if (joining) {
    tls.trust = view.trust;
    tls.client_certificate = net::ClientCertificate::Optional;
  } else {
    tls.trust = trust_->bundle();
    tls.verify = [trust = trust_](const net::CertificateInfo& leaf) { return trust->verify_server(leaf); };
  }
  const auto slot = handshakes_.emplace(handshakes_.end());
  *slot = std::make_unique<net::TlsHandshake>(
      context_.pool, std::move(stream), std::move(tls),
      [this, slot, joining](Result<std::unique_ptr<net::TlsStream>> done) {
        if (done.ok()) adopt(std::move(*done), joining);
        handshakes_.erase(slot);
      });
}

void PeerListener::adopt(std::unique_ptr<net::TlsStream> stream, bool joining) {
  if (joining) return join_connections_.adopt(std::move(stream), {net::RpcPeer::Kind::Joining, {}});
  // Trust may have changed during the handshake.
  if (trust_ == nullptr || stream->peer() == nullptr || !trust_->has_root(stream->peer_root_key_hash()))
    return;
  const auto id = trust_->verify(*stream->peer());
  if (!id.ok() || id->kind != model::SpiffeId::Kind::Server) return;
  net::RpcPeer peer{net::RpcPeer::Kind::Server, id->name, {}, stream->peer_root_key_hash()};
  connections_.adopt(std::move(stream), std::move(peer));
}

void PeerListener::set_trust(federation::PeerTrustPtr trust) {
  trust_ = std::move(trust);
  if (trust_ == nullptr) export_.reset();
  connections_.end_if([this](const net::RpcPeer& peer) {
    return trust_ == nullptr || trust_->is_removed(peer.id) || !trust_->has_root(peer.root_key_hash);
  });
}

// The raft loop sees the identity of `raft_`, never that of the remote server.
void PeerListener::relay(std::string_view path, net::RpcRequest request, net::RpcReply reply) {
  const MonoTime now = context_.loop.now();
  const bool allowed = request.peer.kind == net::RpcPeer::Kind::Joining
                           ? joins_.try_charge(now, TokenBucket::cost(1, kPeerHandshakesPerSecondMax))
                           : requests_.try_charge(now, TokenBucket::cost(1, kPeerRequestsPerSecondMax) +
                                                           TokenBucket::cost(request.body.size(),
                                                                             kPeerRequestBytesPendingMax));
  if (!allowed || !reply.room())
    return reply.finish(error(Code::Overloaded, "the peer's request rate limit was reached; retry later"));
  relay_.send(relay_.add(path, std::move(request), std::move(reply)), *raft_);
}

// Only the peer's leader watches, so a new stream replaces the old one.
void PeerListener::watch(const net::RpcRequest& request, std::unique_ptr<net::RpcServerStream> stream) {
  if (!watches_.try_charge(context_.loop.now(), seconds(1)))
    return stream->end(error(Code::Overloaded, "too many new watch streams"));
  const auto message = decode<model::PeerWatchRequest>(request.body, model::kPeerDecodeLimits);
  if (!message.ok()) return stream->end(message.error());
  export_ = std::make_unique<ExportStream>(context_, *raft_, *message, std::move(stream));
}

void PeerListener::step(const model::Peering& peering) {
  if (export_ != nullptr && export_->closed()) export_.reset();
  if (export_ != nullptr) {
    projection_.update(context_.view.catalog, peering);
    projection_expires_at_ = context_.loop.now() + minutes(1);
    export_->step(projection_);
  } else if (context_.loop.now() >= projection_expires_at_) {
    projection_ = {};
    projection_expires_at_ = kNever;
  }
}

}  // namespace mesh::server
