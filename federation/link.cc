#include "federation/link.h"

#include <limits>

#include "federation/tunnel_set.h"
#include "net/http2/receive_window.h"
#include "net/loop/loop.h"
#include "net/socket/tcp_path.h"

namespace mesh::federation {
namespace {

constexpr const char* kLinkAlpn = "mesh-link/1";

net::TlsVerify link_verifier(const PeerTrustPtr& trust) {
  return [trust](const net::CertificateInfo& leaf) { return trust->verify_gateway(leaf); };
}

HeaderKind link_kind(const LinkSlot& slot) {
  if (slot.reverse) return slot.data ? HeaderKind::ReverseDataLink : HeaderKind::ReverseControlLink;
  return slot.data ? HeaderKind::DataLink : HeaderKind::ControlLink;
}

net::Http2Options link_session_options(const PeerLinkMetrics& metrics, std::shared_ptr<FairBudget> windows) {
  net::Http2Options options;
  options.paced = true;
  options.streams_max = kLinkStreamsMax;
  options.stream_window_bytes = kTunnelWindowBytes;
  options.connection_window_bytes = 8 * net::kReceiveWindowBytesMax;
  options.window_budget = std::move(windows);
  // TunnelSet limits memory. A limit here would let stalled tunnels block or reset healthy ones.
  options.held_bytes_max = options.queue_bytes_max = std::numeric_limits<std::size_t>::max();
  options.stream_high_mark_bytes = 16 * 1024;
  options.stream_low_mark_bytes = 16 * 1024;
  options.headers_bytes_max = 1024;
  options.resets_burst = options.resets_per_second = kLinkStreamsMax;
  options.keepalive_interval = kLinkPingInterval;
  options.keepalive_time_max = kLinkPingTimeout;
  options.silence_timeout = net::silence_timeout();
  options.settings_time_max = kLinkPingTimeout;
  options.headers_time_max = std::max(options.silence_timeout, kLinkPingTimeout);
  options.received_bytes = metrics.received_bytes;
  options.sent_bytes = metrics.sent_bytes;
  return options;
}

}  // namespace

net::TlsServerOptions link_server_options(const LinkCredentials& credentials) {
  net::TlsServerOptions options;
  options.select = [identity = credentials.identity](std::string_view) { return identity; };
  options.trust = credentials.trust->bundle();
  options.verify = link_verifier(credentials.trust);
  options.alpn = {kLinkAlpn};
  options.min_version = net::TlsVersion::Tls13;
  return options;
}

void Link::dial(net::Loop& loop, net::HandshakePool& pool, const LinkSlot& to) {
  slot_ = to;
  GatewayDial::Target target{.addresses = {to.address},
                             .header = {.kind = link_kind(to), .id = credentials_.cluster_id},
                             .lookup_group = credentials_.trust->peering_id()};
  dial_ = std::make_unique<GatewayDial>(loop, std::move(target), loop.now() + kLinkSetupTimeout,
                                        [this, &pool](Result<std::unique_ptr<net::Stream>> stream) {
                                          if (!stream.ok()) return on_closed(stream.error());
                                          start_handshake(pool, std::move(*stream));
                                        });
}

void Link::start_handshake(net::HandshakePool& pool, std::unique_ptr<net::Stream> stream) {
  const PeerTrustPtr& trust = credentials_.trust;
  net::TlsClientOptions options;
  options.identity = credentials_.identity;
  options.trust = trust->bundle();
  options.server_name = "gateway." + trust->cluster().trust_domain;
  options.verify = link_verifier(trust);
  options.verify_checks_name = true;
  options.may_reconnect = false;
  options.alpn = {kLinkAlpn};
  options.min_version = net::TlsVersion::Tls13;
  options.party = trust->peering_id();
  options.deadline = stream->loop().now() + kLinkSetupTimeout;
  handshake_ = std::make_unique<net::TlsHandshake>(pool, std::move(stream), std::move(options),
                                                   [this](Result<std::unique_ptr<net::TlsStream>> secured) {
                                                     if (!secured.ok()) return on_closed(secured.error());
                                                     start_session(std::move(*secured));
                                                   });
}

void Link::accept(HeaderKind kind, std::unique_ptr<net::TlsStream> stream) {
  slot_.data = kind == HeaderKind::DataLink || kind == HeaderKind::ReverseDataLink;
  slot_.reverse = kind == HeaderKind::ReverseControlLink || kind == HeaderKind::ReverseDataLink;
  start_session(std::move(stream));
}

void Link::start_session(std::unique_ptr<net::TlsStream> stream) {
  dial_.reset();
  handshake_.reset();
  leaf_ = *stream->peer();
  root_key_hash_ = stream->peer_root_key_hash();
  stream->forget_handshake();
  long_ = net::shortest_round_trip(stream->descriptor()) >= kLongPathRoundTrip;
  if (!credentials_.trust->has_root(root_key_hash_) || !credentials_.trust->verify_gateway(leaf_).ok())
    return close(
        error(Code::Unauthenticated, "the gateway's certificate was withdrawn during the handshake"));
  stream->set_options({.high_mark_bytes = 0, .low_mark_bytes = 0});  // output waits in its own tunnel
  using Role = net::Http2Session::Role;
  net::Http2SessionObserver& observer = *this;
  session_ = std::make_unique<net::Http2Session>(
      std::move(stream), is_outbound() ? Role::Client : Role::Server,
      link_session_options(metrics_, owner_.window_budget(*this)), observer);
}

// Open tunnels survive the end of a root: their two ends authenticate each other, and decide for themselves.
void Link::recheck_trust() {
  if (session_ == nullptr) return;
  if (const Status valid = credentials_.trust->verify_gateway(leaf_); !valid.ok())
    return close(valid.error());
  if (!credentials_.trust->has_root(root_key_hash_)) drain();
}

void Link::drain() {
  if (session_ == nullptr) return on_closed({});
  session_->shut_down(kNever);
  mark_down();
}

void Link::close(const Error& why) {
  if (session_ == nullptr) return on_closed(why);
  session_->close(why);
  mark_down();
}

void Link::mark_down() {
  if (!std::exchange(down_, true)) owner_.on_link_down(*this);
}

void Link::on_request(std::unique_ptr<net::Http2Stream> stream, net::Http2Headers headers, bool) {
  if (headers.get(":method") != "CONNECT") return reject_tunnel(*stream, "405");
  owner_.on_tunnel(*this, std::move(stream), headers.get(":authority").value_or(""));
}

void Link::on_settings() {
  if (!down_ && !std::exchange(was_up_, true)) owner_.on_link_up(*this);
}

void Link::on_silence(bool silent) {
  silent_ = silent;
  if (silent && !was_up_) return close(error(Code::Timeout, "the peer's gateway sent no HTTP/2 settings"));
  if (silent) owner_.on_link_silent(*this);
}

void Link::on_closed(const Status& why) {
  mark_down();
  owner_.on_link_closed(*this, why);
}

}  // namespace mesh::federation
