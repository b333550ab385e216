#include "server/peering/peer_connection.h"

#include "server/peering/peer_channels.h"

namespace mesh::server {

PeerConnection::PeerConnection(PeeringContext& context, federation::PeerTrustPtr trust, Dial dial,
                               bool anonymous)
    : context_(context), trust_(std::move(trust)), dial_(std::move(dial)), anonymous_(anonymous) {}

void PeerConnection::with_channel(OnChannel use) {
  if (channel_ != nullptr && channel_->accepting()) return use(channel_.get());
  if (context_.view.identity == nullptr)
    return use(error(Code::Unavailable, "this server has no certificate yet"));
  if (waiting_.size() >= kPeerRequestsPendingMax)
    return use(error(Code::Overloaded, "too many requests are waiting for a connection to the peer"));
  waiting_.push_back(std::move(use));
  if (waiting_.size() == 1)
    dialing_ =
        dial_(context_.loop.now() + kPeerCallTimeout, std::bind_front(&PeerConnection::start_tls, this));
}

void PeerConnection::start_tls(Result<std::unique_ptr<net::Stream>> stream) {
  if (!stream.ok()) return connected(std::move(stream).error());
  net::TlsClientOptions tls;
  if (!anonymous_) tls.identity = context_.view.identity;
  tls.trust = trust_->bundle();
  tls.server_name = model::server_sni(trust_->cluster().datacenter, trust_->cluster().trust_domain);
  tls.party = trust_->cluster_id();
  tls.may_reconnect = false;  // the stream leads to a gateway
  tls.alpn = {"h2"};
  tls.verify = [trust = trust_](const net::CertificateInfo& leaf) { return trust->verify_server(leaf); };
  tls.deadline = context_.loop.now() + kPeerCallTimeout;
  handshake_ = std::make_unique<net::TlsHandshake>(context_.pool, std::move(*stream), std::move(tls),
                                                   std::bind_front(&PeerConnection::connected, this));
}

void PeerConnection::connected(Result<std::unique_ptr<net::TlsStream>> stream) {
  if (stream.ok()) {
    certificate_ = *(*stream)->peer();
    root_key_hash_ = (*stream)->peer_root_key_hash();
    if (!is_trusted()) stream = error(Code::Unauthenticated, "the server's certificate is no longer trusted");
  }
  Result<net::RpcChannel*> result = nullptr;
  if (stream.ok()) {
    net::RpcHttp2ChannelOptions options;
    options.keepalive_interval = seconds(3);
    options.keepalive_time_max = seconds(4);
    channel_ = std::make_unique<net::RpcHttp2Channel>(std::move(*stream), options, [](const Status&) {});
    result = channel_.get();
  } else {
    result =
        error(Code::Unavailable, "cannot connect to peer {}: {}", trust_->alias(), stream.error().message)
            .because(ErrorCause::PeerUnreachable);
  }
  for (OnChannel& use : std::exchange(waiting_, {})) use(result);
}

bool PeerConnection::is_trusted() const {
  return trust_->has_root(root_key_hash_) && trust_->verify_server(certificate_).ok();
}

void PeerConnection::set_trust(federation::PeerTrustPtr trust) {
  trust_ = std::move(trust);
  if (channel_ != nullptr && !is_trusted()) close();
}

}  // namespace mesh::server
