#include "agent/proxy/transport/host_dial.h"

#include "agent/proxy/transport/preface.h"
#include "agent/proxy/transport/tcp_pool.h"
#include "base/clock.h"
#include "base/os/resources.h"
#include "base/telemetry/log.h"
#include "federation/peer_trust.h"
#include "federation/tunnel_dial.h"
#include "model/identity/spiffe.h"
#include "net/loop/loop.h"
#include "net/tls/tls_stream.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

void verify_as_local(const HostTarget& target, net::TlsClientOptions& options) {
  options.server_name = model::service_sni(target.service.text(), target.datacenter, target.trust_domain);
  options.verify = [domain = model::ClusterName{target.trust_domain, target.datacenter},
                    service = target.service.text()](const net::CertificateInfo& certificate) {
    return check_called(certificate.uris, domain, service);
  };
}

void verify_as_remote(const HostTarget& target, net::TlsClientOptions& options) {
  const federation::PeerTrustPtr& site = target.site->trust;
  const std::string service(target.service.name());
  options.server_name = model::peer_sni(service, target.trust_domain);
  options.host = remote_host_key(site->peering_id(), target.node_id);
  options.may_reconnect = target.site->route == nullptr;
  options.verify_checks_name = true;
  options.verify = [site, service](const net::CertificateInfo& certificate) {
    const auto id = site->verify(certificate);
    return id.ok() ? check_called(certificate.uris, site->cluster(), service) : Status{id.error()};
  };
}

// A handshake error names the socket's address, which does not identify a host in another site.
std::string with_remote_host(std::string message, const HostTarget& target, const std::string& address) {
  const std::size_t at = message.find(address);
  if (target.site != nullptr && at != std::string::npos)
    message.insert(at,
                   target.host_name + (target.site->route != nullptr ? " through mesh gateway " : " at "));
  return message;
}

}  // namespace

ReasonCode handshake_reason(const Error& error) {
  switch (error.code) {
    case Code::Unauthenticated:
    case Code::Denied: return ReasonCode::PeerUntrusted;
    case Code::Timeout: return ReasonCode::HostTimeout;
    case Code::Unavailable: return ReasonCode::HostUnreachable;
    case Code::Overloaded: return ReasonCode::Overloaded;
    case Code::NotFound: return ReasonCode::InstanceUnknown;  // no certificate for the service asked for
    default: return ReasonCode::HandshakeFailed;
  }
}

HostTarget target_for(const ProxySnapshot& snapshot, const CallerName& source, const ServiceName& service, const net::Address& host,
                      std::string_view node_id) {
  HostTarget target;
  target.host = host;
  target.service = service;
  target.trust_domain = snapshot.trust_domain;
  target.datacenter = snapshot.datacenter;
  target.identity = identity_for(snapshot, source);
  if (!service.is_remote()) {
    target.trust = snapshot.identities->trust;
    target.grace = snapshot.identities->grace;
    target.revoked = snapshot.revoked;
  } else if (const RemoteSite* site = snapshot.sites->of(service)) {
    target.site = std::shared_ptr<const RemoteSite>(snapshot.sites, site);
    target.trust = site->trust->bundle();
    target.node_id = node_id;
    target.host_name = host_name(snapshot, service, target.node_id);
  }
  target.tls13_only = snapshot.outgoing_tls13;
  target.connect_timeout = connect_timeout(snapshot, source, service);
  return target;
}

MonoTime attempt_deadline(const HostTarget& target, MonoTime now) {
  return target.attempt_time < target.deadline - now ? now + target.attempt_time : target.deadline;
}

HostDial::HostDial(net::Loop& loop, net::HandshakePool& pool, const HostTarget& target, OnDone on_done)
    : pool_(pool), target_(target), on_done_(std::move(on_done)) {
  const MonoTime now = loop.now();
  MonoTime deadline = attempt_deadline(target, now);
  if (target.connect_timeout != Duration{} && target.connect_timeout < deadline - now) deadline = now + target.connect_timeout;
  const auto on_connected = [this](Result<std::unique_ptr<net::Stream>> result) { connected(std::move(result)); };
  if (target.trust == nullptr) {  // an HTTP pool can outlive its peering
    failure_timer_ = std::make_unique<net::Timer>(loop, [this] { connected(error(Code::Unavailable, "the peering was deleted")); });
    failure_timer_->start_at(now);
  } else if (target.site != nullptr && target.site->route != nullptr) {
    tunnel_ = std::make_unique<federation::TunnelDial>(loop, *target.site->route, federation::TunnelKind::Data,
                                                       target.node_id, deadline, on_connected);
  } else {
    connect_ = std::make_unique<net::StreamConnect>(loop, net::Endpoint(target.host), net::ConnectOptions{.deadline = deadline}, on_connected);
  }
}

HostDial::~HostDial() = default;

void HostDial::connected(Result<std::unique_ptr<net::Stream>> result) {
  gateway_responded_ = tunnel_ != nullptr && tunnel_->status().has_value();
  connect_.reset();
  tunnel_.reset();
  if (result.ok()) return shake_hands(std::move(*result));
  const auto reason = result.error().code == Code::Timeout           ? ReasonCode::HostTimeout
                      : is_resource_shortage(result.error()) ? ReasonCode::Overloaded
                                                                     : ReasonCode::HostUnreachable;
  finish(DialFailure{reason, result.error().message, {}});
}

void HostDial::shake_hands(std::unique_ptr<net::Stream> stream) {
  if (target_.site != nullptr) dialed_address_ = stream->remote().to_string();
  net::TlsClientOptions options;
  if (target_.tls13_only) options.min_version = net::TlsVersion::Tls13;
  options.identity = target_.identity;
  options.trust = target_.trust;
  options.grace = target_.grace;
  if (!target_.alpn.empty()) options.alpn = {target_.alpn};
  if (target_.offer_pooling) options.alpn.emplace(options.alpn.begin(), kMeshTcpPooledAlpn);
  if (target_.site != nullptr) verify_as_remote(target_, options);
  else verify_as_local(target_, options);
  options.deadline = target_.deadline;
  options.time_begun = target_.attempt_time;
  options.party = target_.party;
  handshake_ = std::make_unique<net::TlsHandshake>(
      pool_, std::move(stream), std::move(options),
      [this](Result<std::unique_ptr<net::TlsStream>> result) { secured(std::move(result)); });
}

void HostDial::secured(Result<std::unique_ptr<net::TlsStream>> result) {
  const bool begun = handshake_->begun();
  handshake_.reset();
  if (!result.ok())
    return finish(DialFailure{handshake_reason(result.error()),
                              with_remote_host(result.error().message, target_, dialed_address_),
                              {},
                              true,
                              !begun && result.error().code == Code::Overloaded});
  const bool pooled = target_.offer_pooling && (*result)->alpn() == kMeshTcpPooledAlpn;
  if (!pooled && (*result)->alpn() != target_.alpn)
    return finish(DialFailure{ReasonCode::HandshakeFailed, fmt::format("the destination agent does not support {}", target_.alpn), {}, true});
  const net::CertificateInfo* certificate = (*result)->peer();
  if (certificate == nullptr) return finish(DialFailure{ReasonCode::PeerUntrusted, "the destination agent presented no certificate", {}, true});
  if (target_.grace.covers(certificate->not_after, wall_now()))
    LOG_WARN("accepted an expired certificate (tls.grace)", {"destination", target_.service.text()}, {"serial", certificate->serial});
  const Bytes& root = (*result)->peer_root_key_hash();
  Peer peer = target_.site != nullptr ? peer_of(*certificate, root, *target_.site->trust)
                                      : peer_of(*certificate, root, {target_.trust_domain, target_.datacenter});
  if (is_revoked(peer, target_.revoked.get()))  // before any application data is sent
    return finish(DialFailure{ReasonCode::PeerUntrusted, fmt::format("certificate {} was revoked", peer.serial), {}, true});
  const auto reusable_until = pooled ? std::optional(reuse_deadline(**result)) : std::nullopt;
  (*result)->forget_handshake();
  finish(SecuredHost{std::move(*result), std::move(peer), reusable_until});
}

void HostDial::finish(std::variant<SecuredHost, DialFailure> result) {
  OnDone done = std::move(on_done_);
  done(std::move(result));
}

}  // namespace mesh::proxy
