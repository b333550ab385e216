#include "agent/proxy/listeners/inbound.h"

#include "agent/proxy/auth/client_ip.h"
#include "agent/proxy/balancing/unproven.h"
#include "agent/proxy/listeners/connection_table.h"
#include "agent/proxy/listeners/negotiated.h"
#include "agent/proxy/transport/caller_header.h"
#include "agent/proxy/transport/remote_dial.h"
#include "agent/proxy/udp/inbound_tunnel.h"
#include "agent/proxy/worker_context.h"
#include "base/clock.h"
#include "base/telemetry/log.h"
#include "federation/peer_trust.h"
#include "federation/tunnel_dial.h"
#include "model/identity/person_certificate.h"
#include "net/ip_network.h"
#include "net/tls/tls_stream.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

Result<std::string> called_service(const ProxySnapshot& snapshot, std::string_view server_name) {
  const auto remote = remote_call(server_name, snapshot);
  return remote ? Result<std::string>(remote->service) : service_of(server_name, {snapshot.trust_domain, snapshot.datacenter});
}

// The result runs on any thread.
auto identity_selector(ProxySnapshotPtr snapshot) {
  return [snapshot = std::move(snapshot)](std::string_view server_name) -> std::shared_ptr<const net::TlsIdentity> {
    const auto service = called_service(*snapshot, server_name);
    if (!service.ok()) return nullptr;
    const auto found = snapshot->identities->services.find(*service);
    return found == snapshot->identities->services.end() ? nullptr : found->second;
  };
}

net::ClientTrust select_site_trust(const ProxySnapshot& snapshot, std::string_view server_name) {
  const auto remote = remote_call(server_name, snapshot);
  if (!remote) return {};
  const federation::PeerTrustPtr& site = remote->site->trust;
  return {site->bundle(), [site](const net::CertificateInfo& certificate) {
            const auto id = site->verify(certificate);
            return id.ok() ? Status{} : Status{id.error()};
          }};
}

}  // namespace

InboundConnection::InboundConnection(ConnectionTable& table, std::unique_ptr<net::Stream> accepted, std::string host)
    : Connection(table, Direction::Inbound), accepted_(std::move(accepted)), pending_host_(std::move(host)) {}

InboundConnection::InboundConnection(ConnectionTable& table, PooledConnection pooled, ByteView data)
    : Connection(table, Direction::Inbound),
      pooled_(std::make_unique<PooledConnection>(std::move(pooled))),
      early_(data) {}

InboundConnection::~InboundConnection() = default;

void InboundConnection::start() {
  if (pooled_) return start_pooled();
  lease_ = PoolLease{.generation = worker_.tcp_pool().generation()};
  const ProxySnapshotPtr snapshot = worker_.snapshot();
  if (snapshot->identities->trust == nullptr)
    return refuse({ReasonCode::NoIdentity, "this node has no certificates yet", {}});
  net::TlsServerOptions options;
  if (snapshot->incoming_tls13) options.min_version = net::TlsVersion::Tls13;
  options.select = identity_selector(snapshot);
  options.trust = trust_ = snapshot->identities->trust;
  options.grace = snapshot->identities->grace;
  options.alpn = {std::string(kMeshTcpPooledAlpn), std::string(kMeshTcpAlpn), std::string(kMeshHttpAlpn), std::string(kMeshUpgradeAlpn)};
  options.verify = [snapshot](const net::CertificateInfo& certificate) {
    const model::ClusterName cluster{snapshot->trust_domain, snapshot->datacenter};
    return model::person_in(certificate.uris, cluster).empty() ? check_caller(certificate.uris, cluster) : Status();
  };
  options.on_hello = [this, snapshot](std::string_view server_name) {
    await_certificate(*snapshot, server_name);
    return snapshot->sites->by_alias.empty() ? Result<std::string>(std::string()) : count_by_site(server_name);
  };
  if (!snapshot->sites->by_alias.empty())
    options.select_trust = [snapshot](std::string_view server_name) { return select_site_trust(*snapshot, server_name); };
  // The client is not authenticated yet, so a longer setting does not apply.
  options.deadline = worker_.loop().now() + std::min(worker_.limits().silence_timeout, kSilenceTimeout);
  handshake_ = std::make_unique<net::TlsHandshake>(
      worker_.pool(), std::move(accepted_), std::move(options),
      [this](Result<std::unique_ptr<net::TlsStream>> result) { secured(std::move(result)); });
}

// All peers arrive from the gateways' addresses, but each gets its own share of the pending connections.
// The gateway has checked that the server name belongs to the peer.
Result<std::string> InboundConnection::count_by_site(std::string_view server_name) {
  const auto sni = model::parse_peer_sni(server_name);
  const RemoteSite* site = sni ? worker_.snapshot()->sites->of_cluster(sni->cluster_id) : nullptr;
  const auto is_source = [this](const net::Address& gateway) { return net::host_network(gateway.ip) == pending_host_; };
  if (site == nullptr || site->route == nullptr || std::ranges::none_of(site->route->gateways, is_source))
    return std::string();
  std::string label = '/' + site->trust->alias();
  std::string holder = *pending_host_ + label;
  no_longer_pending();
  if (!table_.take_pending(holder))
    return error(Code::Overloaded, "peer {} has too many pending connections", site->trust->alias());
  pending_host_ = std::move(holder);
  return label;
}

// Callers see a new service in the catalog before its certificate arrives here.
void InboundConnection::await_certificate(const ProxySnapshot& at_accept, std::string_view server_name) {
  const auto service = called_service(at_accept, server_name);
  if (!service.ok() || at_accept.identities->services.contains(*service)) return;
  const bool arrived = worker_.snapshot()->identities->services.contains(*service);
  if (!arrived && !worker_.loader().expects_certificate(*service, worker_.loop().now())) return;
  handshake_->hold();
  const auto resume = [this](const std::optional<EndReport>&) {
    certificate_wait_.reset();
    handshake_->resume(identity_selector(worker_.snapshot()));
  };
  certificate_wait_ = std::make_unique<ServiceWait>(worker_.loop(), worker_.loader(), std::set{*service}, resume, ServiceWait::For::Certificate);
}

void InboundConnection::secured(Result<std::unique_ptr<net::TlsStream>> result) {
  certificate_wait_.reset();
  handshake_.reset();
  if (!result.ok()) {
    const ReasonCode reason = handshake_reason(result.error());
    worker_.metrics().handshake_failed(Direction::Inbound, reason);
    return cut({reason, result.error().message, {}});
  }
  stream_ = std::move(*result);
  stream_->set_observer(this);
  const ProxySnapshot& snapshot = *worker_.snapshot();
  const model::ClusterName cluster{snapshot.trust_domain, snapshot.datacenter};
  const net::CertificateInfo* peer = stream_->peer();
  const std::string person = peer == nullptr ? std::string() : model::person_in(peer->uris, cluster);
  if (person.empty()) return read_peer();
  // The forwarding host may have heard of the login, or of its own new role, before this one.
  auto is_known = [person, node = model::node_in(peer->dns_names, cluster)](const ProxySnapshot& latest) {
    return latest.people->name_of(person) != nullptr && latest.people->is_forwarder(node);
  };
  if (is_known(snapshot)) return read_peer();
  certificate_wait_ = std::make_unique<ServiceWait>(worker_.loop(), worker_.loader(), std::string(), std::move(is_known), kCallerLookupWaitMax, [this](const auto&) {
    certificate_wait_.reset();
    read_peer();
  });
}

// Policy of now, not of the time of the accept: roots and names may have changed during the handshake.
void InboundConnection::read_peer() {
  const ProxySnapshot& snapshot = *worker_.snapshot();
  const net::CertificateInfo* peer = stream_->peer();
  const bool http = stream_->alpn() == kMeshHttpAlpn || stream_->alpn() == kMeshUpgradeAlpn;
  const bool pooled = stream_->alpn() == kMeshTcpPooledAlpn;
  if (peer == nullptr || (!http && !pooled && stream_->alpn() != kMeshTcpAlpn))
    return cut({ReasonCode::HandshakeFailed, "the peer sent no certificate, or negotiated neither mesh-tcp nor HTTP", {}});
  auto names = worker_.admission().identify_peer(peer->uris, stream_->server_name());
  if (!names.ok()) return cut({ReasonCode::PeerUntrusted, names.error().message, {}});
  source_ = std::move(names->caller);
  const RemoteSite* site = snapshot.sites->of(source_);
  const Bytes& root = stream_->peer_root_key_hash();
  Peer proven = site != nullptr ? peer_of(*peer, root, *site->trust) : peer_of(*peer, root, {snapshot.trust_domain, snapshot.datacenter});
  if (auto fault = take_peer(*trust_, std::move(proven))) return cut(std::move(*fault));
  if (snapshot.identities->grace.covers(peer->not_after, wall_now())) {
    worker_.metrics().families().graced.add();
    LOG_WARN("accepted an expired certificate (tls.grace)", {"source", source_.text()}, {"serial", peer->serial});
  }
  if (pooled) lease_->expires = reuse_deadline(*stream_);
  else lease_.reset();
  stream_->forget_handshake();
  trust_.reset();
  if (!http) return await_preface(names->service, {});
  const Status place = admit(names->service, {}, false, BudgetScope::Host);
  no_longer_pending();
  if (place.ok()) return serve_http({}, std::move(stream_));
  CHECK(admit(names->service, {}, true, BudgetScope::Host).ok());
  refuse_http({ReasonCode::Overloaded, place.error().message, {}}, std::move(stream_));
}

void InboundConnection::start_pooled() {
  const std::unique_ptr<PooledConnection> pooled = std::move(pooled_);
  const ProxySnapshot& snapshot = *worker_.snapshot();
  stream_ = std::move(pooled->stream);
  stream_->set_observer(this);
  lease_ = pooled->lease;
  source_ = std::move(pooled->names.caller);
  // The node may have been named or renamed since the handshake.
  if (source_.is_local_node()) source_ = CallerName::of_node(node_name(snapshot, pooled->peer.node_id));
  if (auto fault = take_peer(*snapshot.identities->trust, std::move(pooled->peer))) return cut(std::move(*fault));
  await_preface(pooled->names.service, std::exchange(early_, {}));
}

// ---- the preface ----

void InboundConnection::await_preface(const ServiceName& service, ByteView data) {
  timer_ = std::make_unique<net::Timer>(worker_.loop(), [this] { time_over(); });
  timer_->start_after(worker_.limits().silence_timeout);
  if (const Status place = admit(service); !place.ok()) return refuse({ReasonCode::Overloaded, place.error().message, {}});
  stream_->resume_reading();
  if (!data.empty()) on_data(data);
}

void InboundConnection::on_data(ByteView data) {
  if (refusal_) return;  // read and dropped, so that the status is not lost to a reset
  const auto whole = reader_.feed(data);
  if (!whole.ok()) return refuse({ReasonCode::ProtocolError, whole.error().message, {}});
  if (*whole) preface_read(data);
}

void InboundConnection::preface_read(ByteView rest) {
  preface_done_ = true;
  timer_->stop();
  no_longer_pending();
  stream_->pause_reading();
  early_.assign(rest);
  client_bytes_ = rest.size();
  auto preface = reader_.preface();
  if (!preface.ok()) return refuse({ReasonCode::ProtocolError, preface.error().message, {}});
  if (!preface->probe_instance.empty()) return preface->watch ? serve_watch(*preface) : serve_probe(*preface);
  if (!preface->udp_instance.empty()) preface->instance = preface->udp_instance;
  call(*preface);
}

void InboundConnection::serve_probe(const Preface& preface) {
  probe_ = std::make_unique<ProbeResponder>(
      worker_, std::move(stream_),
      ApplicationCheck::Options{source_.text(), destination_, preface.probe_instance, preface.port},
      [this](ReasonCode reason) { finish({reason, "probe", {}}); });
}

// A watch ends as a refused call does: input is dropped, and the source closes after the last status.
void InboundConnection::serve_watch(const Preface& preface) {
  refusal_ = std::make_unique<EndReport>();
  auto send = [this](PrefaceStatus status) {
    if (!status.watching) timer_->start_after(kRefusedLingerTime);
    stream_->write_owned(encode_status(std::move(status)));
  };
  watch_ = std::make_unique<PortWatch>(worker_, table_.port_polls(),
                                       ApplicationCheck::Options{source_.text(), destination_, preface.probe_instance, preface.port}, std::move(send));
  stream_->resume_reading();
  table_.tell_if_ending(*this);
}

void InboundConnection::call(const Preface& preface) {
  call_state_ = CallState::Pending;
  const LocalInstance* instance = find_instance(*worker_.snapshot(), preface.instance, destination_.text());
  std::optional<ClientIp> client;
  if (instance != nullptr && (instance->client_ip || source_.is_person())) {
    const ReportedCall reported{source_, peer_node_id(), stream_->remote().address().ip, preface.source_address};
    client = reported_client(*worker_.snapshot(), reported);
    if (!client && caller_wait_ == nullptr) {
      caller_wait_ = await_reported_client(worker_.loop(), worker_.loader(), *worker_.snapshot(), reported, [this, preface] { call(preface); });
      return;
    }
  }
  caller_wait_.reset();
  net::Endpoint listener;
  const LocalPort port = select_listener(*worker_.snapshot(), worker_.cgroups(), instance, preface.port, listener);
  // A captured caller may have dialed another application, to which the service's intentions do not apply.
  if (port.reason == ReasonCode::PortUnknown && net::Address::parse(preface.port).ok()) return refuse(port.failure(), /*is_failure=*/false);
  const model::Decision decision = decide(preface.instance, instance);
  if (!decision.allowed) return refuse({decision.reason, "denied by the destination's policy", decision.rule});
  if (instance != nullptr && instance->unproven && preface.relies_on_checks) return refuse(unproven_instance());
  if (!preface.udp_instance.empty() && source_.is_person()) return refuse({ReasonCode::ProtocolError, "a person cannot use a UDP port", {}});
  if (!preface.udp_instance.empty()) return serve_udp(instance, preface.port, client.value_or(ClientIp{}));
  if (port.address == nullptr) return refuse(port.failure());
  if (auto full = take_inbound_slot(*instance)) return refuse(std::move(*full));
  timeouts_ = instance->timeouts;
  if (instance->proxy_protocol != model::ProxyProtocol::None)
    early_.insert(0, caller_header(instance->proxy_protocol, original_client(preface.source_address, stream_->remote(), source_), *port.address, source_.text()));
  timeout_is_final_ = preface.waits || instance->limits.connect_timeout != Duration{};
  const MonoTime deadline = preface.waits ? worker_.loop().now() + worker_.limits().silence_timeout : kNever;
  connect_ = std::make_unique<ProgramDial>(worker_, *instance, *port.address, deadline,
                                           [this](Result<std::unique_ptr<net::ByteStream>> result) { dialled(std::move(result)); }, client.value_or(ClientIp{}));
}

void InboundConnection::serve_udp(const LocalInstance* instance, const std::string& port, const ClientIp& client) {
  if (auto fault = check_udp_port(instance, port)) return refuse(std::move(*fault));
  if (stream_->failed()) return cut({ReasonCode::ResetBySource, {}, {}});
  call_state_ = CallState::None;  // its meter counts the calls
  timer_.reset();
  if (lease_) stream_->begin_stream();
  answer({});
  auto own = std::make_shared<MeshEndpoint>();
  own->node_id = worker_.snapshot()->node_id;
  own->instance_id = instance->id;
  UdpDelivery::Options options{port, party_.caller, client, table_.udp().meters.of({Direction::Inbound, source_, destination_, std::move(own)}),
                               source_.text(), std::string(peer_node_id())};
  udp_ = std::make_unique<InboundUdpTunnel>(table_.udp(), *instance, std::move(options), std::move(stream_),
                                            [this](EndReport report) { finish(std::move(report)); });
  udp_->start(std::exchange(early_, {}), worker_.share_of(party_));
  table_.tell_if_ending(*this);
}

void InboundConnection::wind_down() {
  if (udp_) udp_->wind_down(table_.udp_reply_deadline());
  if (watch_) finish({});
}

// ---- the program ----

void InboundConnection::dialled(Result<std::unique_ptr<net::ByteStream>> result) {
  connect_.reset();
  if (!result.ok()) return refuse({dial_reason(result.error()), result.error().message, {}});
  if (stream_->failed()) return cut({ReasonCode::ResetBySource, {}, {}});
  timer_.reset();
  if (lease_) stream_->begin_stream();
  answer({});
  const Bytes early = std::move(early_);
  relay(std::move(stream_), std::move(*result), {.for_destination = early, .source_ended = peer_ended_, .from_source = ByteView(early).substr(early.size() - client_bytes_)}, timeouts_);
}

// ---- refusing ----

void InboundConnection::answer(const EndReport& report) {
  PrefaceStatus status{static_cast<std::uint32_t>(report.reason), report.text, report.rule};
  if (report.reason == ReasonCode::ConnectTimeout && timeout_is_final_) status.rule = kFinalTimeoutMark;
  if (report.reason == ReasonCode::ConnectionLimit) {
    status.reason = static_cast<std::uint32_t>(ReasonCode::Overloaded);
    status.rule = kConnectionLimitMark;
  }
  stream_->write_owned(encode_status(std::move(status)));
}

// The status, the end, and a while for the source to read them; then the connection is over.
void InboundConnection::refuse(EndReport report, bool is_failure) {
  if (stream_ == nullptr || stream_->failed() || !timer_) return cut(std::move(report));
  no_longer_pending();
  inbound_slot_.reset();
  answer(report);
  if (!is_failure) call_state_ = CallState::None;
  refusal_ = std::make_unique<EndReport>(is_failure ? std::move(report) : EndReport{});
  stream_->shutdown_write();
  if (peer_ended_) return finish(std::move(*refusal_));
  stream_->resume_reading();
  timer_->start_after(kRefusedLingerTime);
}

void InboundConnection::on_end() {
  peer_ended_ = true;
  if (refusal_) return finish(std::move(*refusal_));
  if (!preface_done_) return cut({ReasonCode::ProtocolError, "the source agent closed the connection before sending a preface", {}});
}

void InboundConnection::on_failed(const Error& error) {
  if (refusal_) return finish(std::move(*refusal_));
  cut({ReasonCode::ResetBySource, error.message, {}});
}

void InboundConnection::time_over() {
  if (refusal_) return cut(std::move(*refusal_));
  cut({ReasonCode::PrefaceTimeout, "timed out waiting for the preface", {}});
}

void InboundConnection::no_longer_pending() {
  if (const auto host = std::exchange(pending_host_, std::nullopt)) table_.pending().leave(*host);
}

void InboundConnection::release() {
  no_longer_pending();
  certificate_wait_.reset();
  handshake_.reset();
  caller_wait_.reset();
  connect_.reset();
  probe_.reset();
  watch_.reset();
  udp_.reset();
  timer_.reset();
  if (accepted_) accepted_->reset();
  accepted_.reset();
  if (stream_ && !refusal_) stream_->reset();
  stream_.reset();
}

}  // namespace mesh::proxy
