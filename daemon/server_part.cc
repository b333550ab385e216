#include "daemon/server_part.h"

#include <vector>

#include "base/clock.h"
#include "base/telemetry/log.h"
#include "base/mailbox.h"
#include "net/address.h"

namespace mesh::daemon {
namespace {

constexpr Duration kStopMax = seconds(5);

}  // namespace

Status ServerPart::open(server::ServerOptions options, UniqueFunction<void(const Error&)> on_fatal) {
  options.shared_catalog = catalog_;
  MESH_TRY(opened, server::Server::open(loop(), options, std::move(on_fatal)));
  server_ = std::move(opened);
  local_ = std::make_unique<net::LocalRpcListener>(loop(), server_->rpc());
  return {};
}

Status ServerPart::listen(const model::Config& config, const agent::NodeRecord& record, net::HandshakePool& pool) {
  MESH_TRY(bind, net::IpAddress::parse(config.bind).context("bind"));
  const net::Endpoint at(bind, static_cast<std::uint16_t>(config.ports.rpc));
  RpcPort::Parts parts{*server_, *local_, pool, server_handshakes(), metrics_, {agent::trust_domain_of(record), record.datacenter}};
  MESH_TRY(port, RpcPort::open(std::move(parts), at).context("while opening server RPC (ports.rpc, --rpc-port)"));
  port_ = std::move(port);
  return {};
}

net::HandshakePool& ServerPart::server_handshakes() {
  if (!server_handshakes_) server_handshakes_.emplace(net::HandshakePoolOptions{.threads = 1, .thread_name = "raft-tls"});
  return *server_handshakes_;
}

void ServerPart::relay_reads(const std::function<std::unique_ptr<net::RpcChannel>(net::Loop&)>& connect) {
  server_->relay_reads(connect(loop()));
  if (port_ != nullptr) port_->relay_reads(connect);
}

void ServerPart::start() {
  if (port_ != nullptr) port_->start();
  thread_.start();
}

void ServerPart::set_identities(const proxy::Identities& identities) {
  loop().post([this, node = identities.node, trust = identities.trust] {
    server_->set_identity(node, trust);
    if (port_ != nullptr) port_->set_identity(node, trust);
  });
}

federation::InboundControlHandler ServerPart::peer_handler() {
  return [this, raft = loop().ref()](federation::InboundControl accepted) {
    (void)raft.post([this, connection = std::move(accepted)]() mutable { server_->accept_peer(std::move(connection)); });
  };
}

void ServerPart::gossip_started() {
  loop().post([this] { server_->gossip_started(); });
}

void ServerPart::on_member(const gossip::MemberEvent& event) {
  loop().post([this, event] { server_->on_member(event); });
}

std::unique_ptr<net::RpcChannel> ServerPart::connect(net::Loop& client_loop) const {
  return local_->connect(client_loop);
}

void ServerPart::stop() {
  if (server_ == nullptr) return;
  if (thread_.running()) {
    Mailbox<bool> stopped(1);
    loop().post([this, &stopped] { server_->stop([&stopped] { (void)stopped.push(true); }); });
    std::vector<bool> done;
    if (!stopped.wait_until(done, mono_now() + kStopMax)) LOG_WARN("the server did not stop in time");
    thread_.stop();
  }
  port_.reset();
  local_.reset();
  server_.reset();
}

}  // namespace mesh::daemon
