#include "daemon/frontend/rpc_port.h"

#include "agent/proxy/transport/peer.h"
#include "base/clock.h"
#include "base/telemetry/log.h"
#include "base/text/time_text.h"
#include "model/identity/spiffe.h"
#include "server/membership/expired_servers.h"

namespace mesh::daemon {
namespace {

bool has_lost_its_root(const net::RpcPeer& peer, const net::TrustBundle& trust) {
  return !peer.root_key_hash.empty() && !proxy::has_root(trust, peer.root_key_hash);
}

}  // namespace

RpcPort::RpcPort(Parts parts)
    : parts_(std::move(parts)),
      frontend_(thread_.loop(), parts_.server, parts_.raft_calls, &parts_.metrics),
      servers_(parts_.server.loop(), parts_.server.rpc(), {.metrics = &parts_.metrics}),
      raft_turn_end_(parts_.server.loop(), [this] { publish_expired_servers(); }) {}

Result<std::unique_ptr<RpcPort>> RpcPort::open(Parts parts, const net::Endpoint& at) {
  std::unique_ptr<RpcPort> port(new RpcPort(std::move(parts)));
  RpcPort* const self = port.get();
  net::RpcTlsListenerOptions options;
  options.tls = [self] { return self->tls_options(); };
  options.peer_of = [self](const net::CertificateInfo* shown) {
    return server::peer_of(self->parts_.cluster, shown);
  };
  options.reserved_pool = [self](const net::IpAddress& from) {
    return self->is_server_address(from) ? &self->parts_.server_handshakes : nullptr;
  };
  options.divert = [self](const net::RpcPeer& peer, net::TlsStream& stream) {
    return self->divert(peer, stream);
  };
  options.rpc.connections_max = kAgentConnectionsMax;
  options.rpc.metrics = &self->parts_.metrics;
  MESH_TRY(listener, net::RpcTlsListener::listen(self->thread_.loop(), at, self->parts_.agent_handshakes,
                                                 self->frontend_.rpc(), std::move(options)));
  port->agents_ = std::move(listener);
  return port;
}

void RpcPort::start() {
  frontend_.start();
  thread_.start();
}

// A caller without a certificate may join or query a witness, nothing else: server/rpc/authorize.h.
net::TlsServerOptions RpcPort::tls_options() const {
  const model::ClusterName& cluster = parts_.cluster;
  net::TlsServerOptions options;
  options.trust = trust_;
  options.client_certificate = net::ClientCertificate::Optional;
  options.select = [identity = identity_, name = model::server_sni(cluster.datacenter, cluster.trust_domain)](
                       std::string_view asked) { return asked == name ? identity : nullptr; };
  options.accepts_expired = expired_servers_.read([](const net::TlsKeyPin& pin) { return pin; });
  // Servers need each other to replace certificates that are dated in the future. Their keys are pinned.
  options.verify_checks_start = true;
  options.verify = [cluster](const net::CertificateInfo& peer) -> Status {
    MESH_TRY(who, server::peer_of(cluster, &peer));
    if (who.kind == net::RpcPeer::Kind::Server || peer.not_before <= wall_now()) return {};
    return error(Code::Unauthenticated, "it is not valid yet (not before {}): check the clocks",
                 format_time(peer.not_before))
        .because(ErrorCause::CertificateNotYetValid);
  };
  return options;
}

bool RpcPort::is_server_address(const net::IpAddress& address) const {
  for (const model::Server* server : frontend_.state().catalog().servers()) {
    const Result<net::Address> advertised = net::Address::parse(server->address);
    if (advertised.ok() && advertised->ip == address) return true;
  }
  return false;
}

bool RpcPort::divert(const net::RpcPeer& peer, net::TlsStream& stream) {
  if (peer.kind != net::RpcPeer::Kind::Server || stream.peer() == nullptr) return false;
  net::CertificateInfo certificate = *stream.peer();
  parts_.server.loop().post(
      [this, who = peer, shown = std::move(certificate), handed = stream.hand_over()]() mutable {
        adopt_server(std::move(who), shown, std::move(handed));
      });
  return true;
}

void RpcPort::adopt_server(net::RpcPeer peer, const net::CertificateInfo& certificate,
                           net::HandedStream handed) {
  if (!handed.socket || (raft_trust_ != nullptr && has_lost_its_root(peer, *raft_trust_))) return;
  auto stream = net::take_over(parts_.server.loop(), std::move(handed));
  if (!stream.ok()) {
    LOG_WARN("cannot serve a connection from another server", {"node", peer.id}, {"why", stream.error()});
    return;
  }
  parts_.server.expired_servers().on_connected(peer, certificate);
  servers_.adopt(std::move(*stream), std::move(peer));
}

void RpcPort::publish_expired_servers() {
  net::TlsKeyPin accepted = parts_.server.expired_servers().accepted();
  expired_servers_.change([&accepted](net::TlsKeyPin& pin) { pin.swap(accepted); },
                          Monitor<net::TlsKeyPin>::Wake::Nobody);
}

void RpcPort::set_identity(std::shared_ptr<const net::TlsIdentity> identity,
                           const std::shared_ptr<const net::TrustBundle>& trust) {
  thread_.loop().post([this, shown = std::move(identity), trust] {
    identity_ = shown;
    trust_ = trust;
    if (trust != nullptr)
      agents_->end_if([&](const net::RpcPeer& peer) { return has_lost_its_root(peer, *trust); });
  });
  raft_trust_ = trust;
  if (trust != nullptr)
    servers_.end_if([&](const net::RpcPeer& peer) { return has_lost_its_root(peer, *trust); });
}

}  // namespace mesh::daemon
