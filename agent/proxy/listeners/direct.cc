#include "agent/proxy/listeners/direct.h"

#include "agent/proxy/auth/client_ip.h"
#include "agent/proxy/listeners/connection_table.h"
#include "agent/proxy/transport/caller_header.h"
#include "agent/proxy/transport/host_dial.h"
#include "agent/proxy/worker_context.h"
#include "base/clock.h"
#include "base/telemetry/log.h"

namespace mesh::proxy {

using model::ReasonCode;

MESH_MESSAGE_TABLE(DirectTarget, MESH_DIRECT_TARGET_FIELDS)

namespace {

EndReport direct_instance_gone() { return select_port(nullptr, {}, Payload::Opaque).failure(); }

// The bytes of a TCP service are relayed unchanged. gRPC clients insist on h2, but a client that offers both
// must get HTTP/1.1, which its application is more likely to speak.
std::vector<std::string> direct_alpn(const LocalInstance& instance) {
  if (protocol_of(instance, {}) == model::Protocol::Tcp) return {"http/1.1", "h2"};
  return {"h2", "http/1.1"};
}

}  // namespace

DirectConnection::DirectConnection(ConnectionTable& table, std::unique_ptr<net::Stream> accepted,
                                   const ServiceBind& bind, std::string host)
    : Connection(table, Direction::Inbound), accepted_(std::move(accepted)), pending_host_(std::move(host)) {
  direct_ = std::make_shared<const DirectTarget>(DirectTarget{bind.instance, bind.owner, bind.exposed_port});
}

DirectConnection::~DirectConnection() = default;

const LocalInstance* DirectConnection::target() const {
  return find_instance(*worker_.snapshot(), direct_->instance, direct_->service);
}

void DirectConnection::start() {
  if (direct_->is_exposed()) return serve_exposed();
  if (!worker_.loader().expects_certificate(direct_->service, worker_.loop().now())) return start_handshake();
  const auto resume = [this](const std::optional<EndReport>&) {
    certificate_wait_.reset();
    start_handshake();
  };
  certificate_wait_ = std::make_unique<ServiceWait>(
      worker_.loop(), worker_.loader(), std::set{direct_->service}, resume, ServiceWait::For::Certificate);
}

// Anonymous clients have a budget apart from the service's, shared fairly among their hosts.
void DirectConnection::serve_exposed() {
  const Status slot =
      admit(ServiceName::local(direct_->service + " (exposed paths)"), pending_host_.value_or(""));
  destination_ = ServiceName::local(direct_->service);
  leave_pending();
  if (!slot.ok()) return cut({ReasonCode::Overloaded, slot.error().message, {}});
  serve_http({}, std::move(accepted_));
}

void DirectConnection::start_handshake() {
  const ProxySnapshot& snapshot = *worker_.snapshot();
  const LocalInstance* instance = target();
  if (instance == nullptr) return cut(direct_instance_gone());
  auto identity = identity_for(snapshot, CallerName::of_service(direct_->service));
  trust_ = snapshot.identities->trust;
  if (identity == nullptr || trust_ == nullptr)
    return cut({ReasonCode::NoIdentity, fmt::format("{} has no certificate yet", direct_->service), {}});
  net::TlsServerOptions options;
  options.third_party_clients = true;
  options.select = [shown = std::move(identity)](std::string_view) { return shown; };
  options.trust = trust_;
  options.grace = snapshot.identities->grace;
  options.alpn = direct_alpn(*instance);
  options.verify = [domain = snapshot.trust_domain,
                    datacenter = snapshot.datacenter](const net::CertificateInfo& peer) {
    return check_caller(peer.uris, {domain, datacenter});
  };
  if (snapshot.incoming_tls13) options.min_version = net::TlsVersion::Tls13;
  // The client is not authenticated yet, so a longer setting does not apply.
  options.deadline = worker_.loop().now() + std::min(worker_.limits().silence_timeout, kSilenceTimeout);
  handshake_ = std::make_unique<net::TlsHandshake>(
      worker_.pool(), std::move(accepted_), std::move(options),
      [this](Result<std::unique_ptr<net::TlsStream>> result) { on_secured(std::move(result)); });
}

void DirectConnection::on_secured(Result<std::unique_ptr<net::TlsStream>> result) {
  const bool began = handshake_->begun();
  handshake_.reset();
  leave_pending();
  if (!result.ok()) {
    // A TCP health check closes the connection without a handshake.
    if (!began && result.error().code == Code::Unavailable) return finish({});
    const ReasonCode reason = handshake_reason(result.error());
    worker_.metrics().handshake_failed(Direction::Inbound, reason);
    return cut({reason, result.error().message, {}, direct_->instance});
  }
  stream_ = std::move(*result);
  stream_->set_observer(this);
  const bool chose_h2 = stream_->alpn() == "h2";  // identify_client() forgets the handshake
  if (auto rejection = identify_client()) return cut(std::move(*rejection));
  const LocalInstance* instance = target();
  if (instance == nullptr) return cut(direct_instance_gone());
  const bool http = protocol_of(*instance, {}) != model::Protocol::Tcp;
  const ServiceName service = ServiceName::local(direct_->service);
  const Status slot = admit(service);
  const bool http2 = http && protocol_of(*instance, {}) != model::Protocol::Http && chose_h2;
  if (slot.ok() && http2) return serve_if_listening(*instance);
  if (slot.ok()) return http ? serve_http({}, std::move(stream_)) : dial(*instance);
  EndReport overloaded{ReasonCode::Overloaded, slot.error().message, {}};
  if (!http) return cut(std::move(overloaded));
  CHECK(admit(service, {}, true).ok());
  refuse_http(std::move(overloaded), std::move(stream_));
}

// Uses the current snapshot, because trust may have changed during the handshake.
std::optional<EndReport> DirectConnection::identify_client() {
  const ProxySnapshot& snapshot = *worker_.snapshot();
  const net::CertificateInfo* certificate = stream_->peer();
  if (certificate == nullptr)
    return EndReport{ReasonCode::PeerUntrusted, "the client sent no certificate", {}};
  auto source = source_of(certificate->uris, snapshot);
  if (!source.ok()) return EndReport{ReasonCode::PeerUntrusted, source.error().message, {}};
  source_ = std::move(*source);
  const model::ClusterName cluster{snapshot.trust_domain, snapshot.datacenter};
  if (auto rejection = take_peer(*trust_, peer_of(*certificate, stream_->peer_root_key_hash(), cluster)))
    return rejection;
  if (snapshot.identities->grace.covers(certificate->not_after, wall_now())) {
    worker_.metrics().families().graced.add();
    LOG_WARN("accepted an expired certificate (tls.grace)", {"source", source_.text()},
             {"serial", certificate->serial});
  }
  stream_->forget_handshake();
  trust_.reset();
  return std::nullopt;
}

// A gRPC client sends calls to every address that completes the HTTP/2 handshake, so the handshake must fail
// while the application is down. A denied client must neither learn that nor cause connections to it.
void DirectConnection::serve_if_listening(const LocalInstance& instance) {
  const net::Endpoint* address = find_dial(instance, {});
  if (address == nullptr || !worker_.snapshot()->rules->allows_any(source_.text(), direct_->service))
    return serve_http({}, std::move(stream_));
  const auto on_result = [this](const Result<std::unique_ptr<net::ByteStream>>& result) {
    dial_.reset();
    if (stream_->failed()) return cut({ReasonCode::ResetBySource, {}, {}});
    if (result.ok() || dial_reason(result.error()) != ReasonCode::ConnectRefused)
      return serve_http({}, std::move(stream_));
    call_state_ = CallState::Pending;  // counts as a failed call
    cut({ReasonCode::ConnectRefused, result.error().message, {}, direct_->instance});
  };
  dial_ = std::make_unique<ProgramDial>(worker_, instance, *address, kNever, on_result);
}

void DirectConnection::dial(const LocalInstance& instance) {
  call_state_ = CallState::Pending;
  const model::Decision decision = decide(instance.id, &instance);
  if (!decision.allowed) return cut({decision.reason, "denied by the destination's policy", decision.rule});
  const LocalPort port = select_port(&instance, {}, Payload::Opaque);
  if (port.address == nullptr) return cut(port.failure());
  if (auto full = take_inbound_slot(instance)) return cut(std::move(*full));
  timeouts_ = instance.timeouts;
  proxy_header_ = caller_header(instance.proxy_protocol, stream_->remote(), *port.address, source_.text());
  dial_ = std::make_unique<ProgramDial>(
      worker_, instance, *port.address, worker_.loop().now() + worker_.limits().silence_timeout,
      [this](Result<std::unique_ptr<net::ByteStream>> result) { on_dialed(std::move(result)); },
      connected_client(stream_->remote()));
}

void DirectConnection::on_dialed(Result<std::unique_ptr<net::ByteStream>> result) {
  dial_.reset();
  if (!result.ok()) return cut({dial_reason(result.error()), result.error().message, {}});
  if (stream_->failed()) return cut({ReasonCode::ResetBySource, {}, {}});
  const Bytes header = std::move(proxy_header_);
  relay(std::move(stream_), std::move(*result), {.for_destination = header}, timeouts_);
}

void DirectConnection::on_failed(const Error& error) { cut({ReasonCode::ResetBySource, error.message, {}}); }

void DirectConnection::leave_pending() {
  if (const auto host = std::exchange(pending_host_, std::nullopt)) table_.pending().leave(*host);
}

void DirectConnection::release() {
  leave_pending();
  certificate_wait_.reset();
  handshake_.reset();
  dial_.reset();
  if (accepted_) std::exchange(accepted_, nullptr)->reset();
  if (stream_) std::exchange(stream_, nullptr)->reset();
}

}  // namespace mesh::proxy
