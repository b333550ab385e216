#include "agent/proxy/listeners/outbound.h"

#include <algorithm>

#include "agent/proxy/auth/client_ip.h"
#include "agent/proxy/balancing/frontends.h"
#include "agent/proxy/balancing/instance_route.h"
#include "agent/proxy/balancing/sticky.h"
#include "agent/proxy/limits/ingress_client.h"
#include "agent/proxy/balancing/unproven.h"
#include "agent/proxy/listeners/connection_table.h"
#include "agent/proxy/listeners/frontend_wait.h"
#include "agent/proxy/listeners/negotiated.h"
#include "agent/proxy/transport/caller_header.h"
#include "agent/proxy/transport/proxy_header.h"
#include "agent/proxy/worker_context.h"
#include "base/hash.h"
#include "base/telemetry/log.h"
#include "net/host/original_destination.h"
#include "net/socket/tcp_limits.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

// A long-lived connection must not keep a removed listener open.
ServiceBind without_socket(ServiceBind bind) {
  bind.socket.reset();
  return bind;
}

// Whether the client dialed an IPv4 address outside the mesh's range.
bool was_captured(const net::Stream& client) {
  const auto dialed = net::original_destination(client.descriptor());
  return dialed && !dialed->ip.is_loopback();
}

EndReport no_route_to(const net::Endpoint& dialled) {
  return {ReasonCode::NoRoute, fmt::format("no service has the address {}", dialled.to_string()), {}, dialled.to_string()};
}

// Whether the bytes begin with a method and a request target. The HTTP/2 preface does too.
bool starts_http_request(ByteView bytes) {
  const std::size_t method_end = bytes.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ-");
  if (method_end == 0 || method_end == ByteView::npos) return false;
  const ByteView rest = bytes.substr(method_end);
  return rest.starts_with(" /") || rest.starts_with(" * HTTP/") || rest.starts_with(" http://") || rest.starts_with(" https://");
}

}  // namespace

OutboundConnection::OutboundConnection(ConnectionTable& table, std::unique_ptr<net::Stream> client, const ServiceBind* bind)
    : Connection(table, Direction::Outbound), accepted_(std::move(client)), snapshot_(worker_.snapshot()) {
  if (bind != nullptr) bind_ = std::make_unique<const ServiceBind>(without_socket(*bind));
}

OutboundConnection::~OutboundConnection() = default;

void OutboundConnection::start() {
  call_state_ = CallState::Pending;
  if (person_) return start_for_person();
  if (from_elsewhere()) return let_in();
  if (bind_ && !bind_->container.empty()) container_ip_ = bind_->container_ip;
  if (bind_ && bind_->reports_container_ip) accepted_->set_remote({bind_->container_ip, accepted_->remote().address().port});
  const net::Stream& client = *accepted_;
  client_ = std::move(accepted_);
  client_->set_observer(this);
  route(client);
}

// client: the stream that client_ owns.
void OutboundConnection::route(const net::Stream& client) {
  auto why_not = find_way(client);
  if (!why_not) return call(local_client_label());
  const bool may_be_frontend = why_not->reason == ReasonCode::NoRoute && bind_ && snapshot_->frontends != nullptr && was_captured(client);
  if (!may_be_frontend) return refuse(std::move(*why_not));
  await_frontend(std::move(*why_not), [this, &client] { route(client); });
}

std::string OutboundConnection::local_client_label() const {
  return source_.is_local_node() && caller_.uid ? fmt::format(" uid {}", *caller_.uid) : std::string();
}

// Calls `retry` with a newer snapshot, or reports the failure if the wait is over.
void OutboundConnection::await_frontend(EndReport failure, UniqueFunction<void()> retry) {
  if (frontend_wait_ == nullptr) frontend_wait_ = std::make_unique<FrontendWait>(worker_, source_.budget_name());
  const bool waits = frontend_wait_->retry_later([this, next = std::move(retry)]() mutable {
    snapshot_ = worker_.snapshot();
    next();
  });
  if (!waits) refuse(std::move(failure));
}

// client: see admit().
void OutboundConnection::call(const std::string& client) {
  if (!is_loaded(*snapshot_, destination_)) {
    auto done = [this, client](std::optional<EndReport> failure) {
      loading_.reset();
      snapshot_ = worker_.snapshot();
      if (failure) return instance_address_ || frontend_.port != 0 || negotiated_ ? refuse(std::move(*failure)) : call_unloaded(client, std::move(*failure));
      call(client);
    };
    loading_ = std::make_unique<ServiceWait>(worker_.loop(), worker_.loader(), std::set{destination_.text()}, std::move(done), ServiceWait::For::Instances, worker_.limits().silence_timeout);
    return;
  }
  if (auto why_not = pin_instance()) {
    const bool has_unlisted_backend = frontend_.port != 0 && !port_.empty();
    if (!has_unlisted_backend) return refuse(std::move(*why_not));
    return await_frontend(std::move(*why_not), [this, client] { call(client); });
  }
  frontend_wait_.reset();
  const bool is_upstream = bind_ && bind_->ingress == nullptr && !bind_->to.service.empty();
  if (is_upstream && declared_protocol_ == model::Protocol::Tcp) declared_protocol_ = protocol_without_instances(*snapshot_, bind_->to);
  Status place = admit(destination_, client);
  const MeshEndpoint* pinned = pinned_ == model::kAnyInstance ? nullptr : find_pinned(*snapshot_, destination_.text(), port_, pinned_);
  if (place.ok() && port_ != kAnyPort && (pinned != nullptr ? pinned->http : leads_to_http(*snapshot_, {destination_, port_, declared_protocol_})) && !is_native_stream()) {
    snapshot_.reset();
    if (person_) report_connected();
    return serve_http(port_, std::move(client_), std::move(early_));
  }
  const auto* guarded = place.ok() && outsider_ ? find_guarded_chain(*snapshot_, source_.text(), destination_) : nullptr;
  if (guarded != nullptr && !guarded->tcp_refusal.empty())
    return refuse({ReasonCode::CallerNotAllowed, "this listener may not reach its service's target; run 'meshctl doctor' on the gateway", {}});
  tries_ = std::make_unique<Tries>();
  tries_->service = destination_;
  tries_->upstream = has_gateway_limits() ? bind_->ingress->upstream : find_upstream(*snapshot_, source_, destination_);
  if (auto why_not = place.ok() ? take_place() : std::nullopt) return refuse(std::move(*why_not));
  if (place.ok()) place = worker_.admission().begin_setup(party_);
  if (!place.ok()) {
    if (!person_) table_.refusals().add(std::move(client_));
    return refuse({ReasonCode::Overloaded, place.error().message, {}});
  }
  pending_ = true;
  if (pinned_ == model::kAnyInstance) tries_->chain = find_chain(*snapshot_, destination_);
  tries_->deadline = worker_.loop().now() + worker_.limits().silence_timeout;
  if (tries_->chain != nullptr) tries_->sticky = sticky_connection(*tries_->chain, *snapshot_, source_, client_->remote());
  if (!from_elsewhere() && has_port_ranges(*snapshot_, destination_)) join_session();
  next_attempt();
}

std::optional<EndReport> OutboundConnection::pin_backend() {
  const Frontend* frontend = find_frontend(*snapshot_, frontend_);
  if (frontend == nullptr) return EndReport{ReasonCode::NoRoute, fmt::format("no service has the address {}", frontend_.to_string()), {}};
  const std::uint64_t seed = backend_seed(*frontend, client_->remote().address().ip, worker_.rng());
  const auto choice = choose_backend(*snapshot_, *frontend, {.seed = seed, .service = destination_.text()});
  if (!choice) return EndReport{ReasonCode::NoHealthyInstance, fmt::format("{} has no ready backend", frontend->name), {}};
  port_ = choice->backend->port;
  backend_port_ = choice->backend->number != 0 ? choice->backend->number : frontend_.port;
  if (frontend->routed) {
    frontend_ = {};
    return std::nullopt;
  }
  pinned_ = choice->instance;
  if (pinned_ != model::kAnyInstance) return std::nullopt;
  return EndReport{ReasonCode::NoHealthyInstance, fmt::format("{} leads to {}, which the agent on {} has not registered", frontend->name, choice->backend->instance, choice->backend->node), {}};
}

std::optional<EndReport> OutboundConnection::pin_instance() {
  if (negotiated_) return pin_negotiated();
  if (frontend_.port != 0) return pin_backend();
  if (!instance_address_) return std::nullopt;
  auto route = find_instance_route(*snapshot_, destination_, *instance_address_);
  if (!route) return EndReport{ReasonCode::NoRoute, fmt::format("no instance of {} in the mesh has the address that was dialed", destination_), {}};
  pinned_ = route->instance;
  port_ = std::move(route->port);
  captured_ = route->captured;
  return std::nullopt;
}

// An HTTP client stays connected, so that each of its requests gets a response with the reason.
void OutboundConnection::call_unloaded(const std::string& client, EndReport failure) {
  std::set<model::Protocol> protocols;
  if (const auto* name = snapshot_->unloaded->find(destination_.text()))
    for (const model::NamePort& port : (*name)->ports)
      if (port_.empty() || port.name == port_) protocols.insert(port.protocol);
  if (protocols.empty() || protocols.contains(model::Protocol::Tcp) || !admit(destination_, client).ok())
    return refuse(std::move(failure));
  snapshot_.reset();
  if (person_) report_connected();
  serve_http(port_, std::move(client_), std::move(early_));
}

void OutboundConnection::await_service(const std::string& service, UniqueFunction<void()> then, ServiceWait::For what) {
  auto done = [this, next = std::move(then)](std::optional<EndReport> failure) mutable {
    loading_.reset();
    if (failure) return refuse(std::move(*failure));
    snapshot_ = worker_.snapshot();
    next();
  };
  loading_ = std::make_unique<ServiceWait>(worker_.loop(), worker_.loader(), std::set{service}, std::move(done), what, worker_.limits().silence_timeout);
}

// The wait does not count towards the time for attempts.
void OutboundConnection::await_certificate() {
  const auto resume = [this, left = tries_->deadline - worker_.loop().now()] {
    tries_->deadline = worker_.loop().now() + left;
    next_attempt();
  };
  await_service(source_.text(), resume, ServiceWait::For::Certificate);
}

// Of those that the caller's service-defaults let it have open.
std::optional<EndReport> OutboundConnection::take_place() {
  if (tries_->upstream == nullptr || !tries_->upstream->limits || !tries_->upstream->limits->max_connections) return std::nullopt;
  const bool gateway = has_gateway_limits();  // they apply to all clients together
  auto place = worker_.take_place(worker_.breaker(gateway ? Party{source_.text(), destination_} : party_), BreakerKind::Connections, tries_->upstream->limits->max_connections,
                                  source_.text(), destination_, gateway ? BreakerOwner::Gateway : BreakerOwner::ServiceDefaults);
  if (!place.ok()) return EndReport{ReasonCode::UpstreamLimit, place.error().message, {}};
  upstream_place_ = std::move(*place);
  return std::nullopt;
}

// ---- clients from outside ----

void OutboundConnection::let_in() {
  source_ = CallerName::of_service(bind_->owner);
  port_ = bind_->to.port;
  declared_protocol_ = bind_->to.protocol;
  // A health check may be reset before its accept. Its address is then unknown, and so is whether a header follows.
  if (!bind_->ingress->proxy_protocol_from.empty() && accepted_->remote() == net::Endpoint())
    return refuse({ReasonCode::ResetBySource, "the client reset the connection before it was accepted", {}});
  const bool sends_header = is_in(bind_->ingress->proxy_protocol_from, accepted_->remote().address().ip);
  tls_offloaded_ = is_in(bind_->ingress->tls_offload_from, accepted_->remote().address().ip);
  if (!count_client(sends_header)) return;
  if (!sends_header) return load_backends();
  proxy_header_ = std::make_unique<ProxyHeaderReader>(*accepted_, worker_.limits().preface_time,
                                                      [this](std::optional<EndReport> failure) { on_proxy_header(std::move(failure)); });
}

// Returns false if the connection was rejected.
bool OutboundConnection::count_client(bool is_proxy) {
  const net::IpAddress& ip = accepted_->remote().address().ip;
  is_proxy = is_proxy || is_in(bind_->ingress->trusted_proxies, ip);
  ingress_client_ = std::make_shared<IngressClient>(worker_.ingress(), bind_->owner, bind_->at.address(), ip);
  auto rejection = ingress_client_->admit(is_proxy ? IngressClient::Checks::HostOnly : IngressClient::Checks::All);
  if (!rejection) return true;
  table_.refusals().add(std::move(accepted_));
  refuse(std::move(*rejection));
  return false;
}

// Until now, the connection has counted for the load balancer.
void OutboundConnection::on_proxy_header(std::optional<EndReport> failure) {
  if (proxy_header_->reported_tls()) tls_offloaded_ = true;
  proxy_header_.reset();
  if (failure) {
    failure->endpoint = fmt::format("{}{}", kMissingProxyHeader, bind_->at.to_string());
    return refuse(std::move(*failure));
  }
  ingress_client_->count_accepted("proxy_header");
  ingress_client_->release();
  if (count_client(false)) load_backends();
}

void OutboundConnection::load_backends() {
  snapshot_ = worker_.snapshot();
  std::set<std::string> missing = unloaded_tls_backends(*snapshot_, *bind_);
  if (missing.empty()) return greet();
  // After a timeout, clients of the other backends are still served.
  loading_ = std::make_unique<ServiceWait>(worker_.loop(), worker_.loader(), std::move(missing), [this](const auto&) { greet(); });
}

void OutboundConnection::greet() {
  loading_.reset();
  snapshot_ = worker_.snapshot();
  greeting_ = std::make_unique<IngressGreeting>(worker_, std::move(accepted_), *bind_,
                                                [this](IngressGreeting::Outcome outcome) { greeted(std::move(outcome)); });
}

void OutboundConnection::greeted(IngressGreeting::Outcome outcome) {
  if (auto* refused = std::get_if<EndReport>(&outcome)) return refuse(std::move(*refused));
  auto& guest = std::get<IngressGreeting::Guest>(outcome);
  client_ = std::move(guest.client);
  client_->set_observer(this);
  greeting_.reset();
  early_ = std::move(guest.early);
  if (starts_http_request(early_)) declared_protocol_ = model::Protocol::Http;  // applies only without instances
  guest.outsider.tls_offloaded = tls_offloaded_;
  outsider_ = std::make_shared<const Outsider>(std::move(guest.outsider));
  if (outsider_->tls || !bind_->ingress->names.empty()) ingress_client_->count_accepted("tls");
  destination_ = std::move(guest.service);
  const std::string client = outside_client(client_->remote());
  if (outsider_->tls && !is_loaded(*snapshot_, destination_))  // ALPN was negotiated without knowing its protocol
    return call_unloaded(client, {ReasonCode::ServiceNotLoaded, fmt::format("the instances of {} are not loaded", destination_), {}});
  call(client);
}

// ---- where to ----

std::optional<EndReport> OutboundConnection::find_way(const net::Stream& client) {
  net::Endpoint dialled = client.local();
  const bool in_container = bind_ && !bind_->container.empty();
  const Route* route = bind_ && !bind_->to.service.empty() ? &bind_->to : find_mesh_route(dialled);
  if (route != nullptr) destination_ = route->service;
  if (!in_container) caller_ = worker_.proof().ask(client, dialled);
  Admission::Identity identity = worker_.admission().identify_process(caller_, destination_, bind_.get());
  source_ = std::move(identity.source);
  if (identity.rejection) return std::move(identity.rejection);
  if (instance_address_ || frontend_.port != 0) return std::nullopt;
  if (route == nullptr) {
    if (!dialled.is_unix()) negotiated_ = plan_negotiated_call(*snapshot_, dialled.address(), in_container);
    if (!negotiated_) return no_route_to(dialled);
    destination_ = negotiated_->targets.back().service;
    return std::nullopt;
  }
  port_ = route->port;
  declared_protocol_ = route->protocol;
  return std::nullopt;
}

// Where sk_lookup steers, the socket's own address is the mesh address; where nftables redirects, the kernel remembers it.
const Route* OutboundConnection::find_mesh_route(net::Endpoint& dialled) {
  if (dialled.is_unix()) return nullptr;
  net::Address mesh = dialled.address();
  if (const Route* route = find_route(*snapshot_, mesh); route != nullptr) return route;
  if (const Route* route = bind_ && bind_->any_port ? find_main_route(*snapshot_, mesh.ip) : nullptr) return route;
  if (const auto before = net::original_destination(client_->descriptor())) {
    dialled = *before;
    if (const Frontend* frontend = bind_ ? find_frontend(*snapshot_, *before) : nullptr) {
      const std::uint64_t seed = backend_seed(*frontend, client_->remote().address().ip, worker_.rng());
      const auto choice = choose_backend(*snapshot_, *frontend, {.seed = seed});
      destination_ = ServiceName::local(choice ? choice->backend->service : frontend->service);
      frontend_ = *before;
      return nullptr;
    }
    mesh = redirected_address(*snapshot_, *before);
    if (const Route* route = find_route(*snapshot_, mesh); route != nullptr) return route;
    if (const Route* route = bind_ && bind_->any_port ? find_main_route(*snapshot_, mesh.ip) : nullptr) return route;
  }
  if (const ServiceName* service = find_block_service(*snapshot_, mesh.ip)) {
    destination_ = *service;
    instance_address_ = mesh;
  }
  return nullptr;
}

// ---- negotiated ports ----

// By name, the port can only be on an instance to which the caller is or was connected.
std::optional<EndReport> OutboundConnection::pin_negotiated() {
  auto& targets = negotiated_->targets;
  if (targets.back().instance == model::kAnyInstance) {
    if (!has_port_ranges(*snapshot_, destination_)) {
      destination_ = {};
      return no_route_to(negotiated_->dialed);
    }
    const auto held = worker_.sessions().instances(session_key());
    if (!held.empty()) targets.clear();
    for (const model::InstanceHash instance : held) targets.push_back({destination_, instance});
  }
  pinned_ = targets.back().instance;
  port_ = kAnyPort;
  return std::nullopt;
}

// The hash covers a port that is dialed after the first connection has closed, as with a port mapper.
void OutboundConnection::join_session() {
  tries_->in_session = true;
  tries_->sticky = xxh3_64(snapshot_->node_id.text(), session_key());
  const auto held = worker_.sessions().instances(session_key());
  if (!held.empty() && pinned_ == model::kAnyInstance) tries_->preferred = held.back();
}

std::string OutboundConnection::destination_port() const {
  if (port_ != kAnyPort) return tries_->attempts.port();
  if (negotiated_) return port_number_name(negotiated_->dialed, negotiated_->captured);
  return port_number_name(instance_address_.value_or(net::Address{{}, backend_port_}), false);
}

// The instance has no listener on the port. That says nothing about its health.
void OutboundConnection::try_next_target(EndReport report) {
  if (!negotiated_ || report.reason != ReasonCode::PortUnknown) return refuse(std::move(report));
  negotiated_->targets.pop_back();
  if (negotiated_->targets.empty()) return negotiated_->may_bypass ? bypass_mesh() : refuse(std::move(report));
  no_longer_pending();
  leave_local();
  tries_.reset();
  upstream_place_ = {};
  worker_.leave(std::exchange(party_, {}));
  destination_ = negotiated_->targets.back().service;
  snapshot_ = worker_.snapshot();
  call(local_client_label());
}

// The port belongs to no service, so the connection is no call.
void OutboundConnection::bypass_mesh() {
  call_state_ = CallState::None;
  response_key_ = 0;
  tries_->in_session = false;
  auto connected = [this](Result<std::unique_ptr<net::Stream>> result) {
    tries_->bypass.reset();
    if (!result.ok()) return cut({ReasonCode::ResetByDestination, result.error().message, {}});
    on_dial_done(std::move(*result), {});
  };
  tries_->bypass = std::make_unique<net::StreamConnect>(worker_.loop(), negotiated_->dialed, net::ConnectOptions{.deadline = tries_->deadline}, std::move(connected));
}

// ---- attempts ----

// The instances are looked at anew each time: what has become unhealthy meanwhile is not tried.
void OutboundConnection::next_attempt() {
  const MonoTime now = worker_.loop().now();
  const std::size_t attempts_max = worker_.limits().attempts_max;
  if (tries_->attempts.failed() != 0 && (!tries_->attempts.may_go_on(attempts_max) || now >= tries_->deadline)) return refuse(std::move(tries_->last_failure));
  const bool found = tries_->attempts.next(worker_.selector(), asked(), now);
  if (worker_.call_tally().enabled()) tally_attempt();
  if (!found) {
    if (tries_->attempts.needs_load()) return await_service(tries_->attempts.service(tries_->service), [this] { next_attempt(); });
    return refuse(tries_->attempts.failed() == 0 ? tries_->attempts.nobody() : std::move(tries_->last_failure));
  }
  destination_ = tries_->attempts.service(tries_->service);
  tries_->began = now;
  tries_->waits = !tries_->attempts.has_other(worker_.selector(), asked(), now);
  const MeshEndpoint& endpoint = tries_->attempts.endpoint();
  const std::uint16_t native_port = endpoint.native_address.port;
  if (native_port == 0 || (endpoint.port != 0 && endpoint.port != native_port) || !sends_plain_text()) return try_agent(endpoint);
  const model::Decision decision = worker_.admission().authorize(source_, destination_);
  if (!decision.allowed) return refuse({decision.reason, "denied by this host's policy", decision.rule});
  try_remote(endpoint, /*native=*/true);
}

// Clients of upstreams and sidecars send plain text. One that dials a mesh name speaks the application's protocol itself.
bool OutboundConnection::sends_plain_text() const {
  return bind_ && bind_->ingress == nullptr && (!bind_->to.service.empty() || bind_->any_port);
}

// A native application gets a stream of bytes, unless a route or an intention needs the requests.
bool OutboundConnection::is_native_stream() const {
  const auto endpoints = sends_plain_text() ? find_endpoints(*snapshot_, destination_) : nullptr;
  const auto* instances = endpoints != nullptr && endpoints->has_native ? endpoints->at_port(port_) : nullptr;
  const auto is_native = [](const MeshEndpoint& instance) { return instance.native_address.port != 0; };
  return instances != nullptr && std::ranges::all_of(*instances, is_native) && find_chain(*snapshot_, destination_) == nullptr &&
         worker_.admission().authorize(source_, destination_).allowed;
}

void OutboundConnection::try_agent(const MeshEndpoint& endpoint) {
  endpoint.local ? try_local(endpoint) : try_remote(endpoint, /*native=*/false);
}

// A replacement for a dead instance may be registered while the connection waits.
void OutboundConnection::recheck_alternatives() {
  if (captured_.port != 0 && tries_->dial != nullptr && tries_->dial->is_connecting())
    worker_.report_unreachable(captured_, destination_, source_, ReasonCode::HostTimeout);
  if (!tries_->waits || tries_->dial == nullptr || tries_->dial->maybe_delivered()) return;
  // The client has probably given up, so `problems` must learn of it now. Its bytes are still delivered: it may only have half-closed.
  if (client_ended_ && tries_->dial->is_connecting()) {
    count_call(ReasonCode::HostTimeout);
    call_state_ = CallState::None;
  }
  if (!tries_->attempts.has_other(worker_.selector(), asked(), worker_.loop().now())) return tries_->recheck->start_after(worker_.limits().attempt_time);
  tries_->waits = false;
  tries_->dial->cancel();
  on_dial_failed({ReasonCode::HostTimeout, "timed out waiting for the destination agent", {}});
}

// destination_ is still that of the previous attempt.
void OutboundConnection::tally_attempt() {
  Attempts& attempts = tries_->attempts;
  if (attempts.has_chosen() || !tried_) subset_ = attempts.subset();
  if (!attempts.has_chosen()) return;
  if (std::exchange(tries_->retry_due, false))
    worker_.call_tally().count_retry(source_, destination_, {destination_, tried_.get()}, tries_->last_failure.reason);
  tried_ = attempts.chosen().endpoint;
  if (from_elsewhere()) return;  // anyone can send an incomplete request to an ingress
  response_key_ = xxh3_64(tried_->instance_id, xxh3_64(tried_->node_id.text(), xxh3_64(port_, xxh3_64(source_.text()))));
}

Asked OutboundConnection::asked() const {
  return {tries_->service, port_, tries_->chain == nullptr ? std::span<const model::RouteTarget>() : std::span(tries_->chain->targets()), tries_->sticky, &source_, tries_->upstream.get(), {}, pinned_, tries_->preferred};
}

void OutboundConnection::try_local(const MeshEndpoint& endpoint) {
  const LocalInstance* instance = find_instance(*worker_.snapshot(), endpoint.instance_id, destination_.text());
  net::Endpoint listener;
  const LocalPort port = select_listener(*worker_.snapshot(), worker_.cgroups(), instance, destination_port(), listener);
  if (port.address == nullptr) return attempt_failed(port.failure());
  const model::Decision decision = decide(instance->id, instance);
  if (!decision.allowed) return refuse({decision.reason, "denied by this host's policy", decision.rule});
  if (instance->unproven && tries_->attempts.relies_on_checks()) return attempt_failed(unproven_instance());
  if (auto full = take_inbound_slot(*instance)) return attempt_failed(std::move(*full));
  ClientIp client;
  if (source_.is_person())
    client = person_client(source_);
  else if (instance->client_ip)
    client = from_elsewhere() ? connected_client(client_->remote()) : local_client(*worker_.snapshot(), client_->remote(), container_ip_);
  tries_->connect = std::make_unique<ProgramDial>(
      worker_, *instance, *port.address, tries_->waits ? tries_->deadline : kNever,
      [this, header = instance->proxy_protocol](Result<std::unique_ptr<net::ByteStream>> result) { local_connected(std::move(result), header); }, client);
}

void OutboundConnection::local_connected(Result<std::unique_ptr<net::ByteStream>> result, model::ProxyProtocol header) {
  tries_->connect.reset();
  if (!result.ok()) {
    const LocalInstance* instance = find_instance(*worker_.snapshot(), tries_->attempts.endpoint().instance_id);
    const bool by_default = instance != nullptr && instance->limits.connect_timeout == Duration{};
    const bool busy = by_default && !tries_->waits && result.error().code == Code::Timeout;
    return attempt_failed({dial_reason(result.error()), result.error().message, {}}, {busy ? Setback::Kind::Busy : Setback::Kind::Unreachable});
  }
  if (header != model::ProxyProtocol::None) response_key_ = 0;  // the header would look like the caller's data
  const Bytes added = caller_header(header, client_->remote(), (*result)->remote(), source_.text());
  early_.insert(0, added);
  header_bytes_ = added.size();
  on_dial_done(std::move(*result), {});
}

void OutboundConnection::try_remote(const MeshEndpoint& endpoint, bool native) {
  leave_local();
  HostTarget target = target_for(*worker_.snapshot(), source_, destination_, native ? endpoint.native_address : endpoint.mesh, endpoint.node_id.text());
  if (!native) target.alpn = kMeshTcpAlpn;
  target.offer_pooling = !native;
  target.deadline = tries_->deadline;
  // The time of one attempt leaves room for others; the last one may use up what there is.
  target.attempt_time = tries_->waits ? Duration::max() : worker_.limits().attempt_time;
  target.party = party_.name();
  if (target.identity == nullptr && worker_.loader().expects_certificate(source_.text(), worker_.loop().now())) return await_certificate();
  if (target.identity == nullptr || target.trust == nullptr)
    return refuse({ReasonCode::NoIdentity, fmt::format("{} has no certificate yet", source_), {}});
  Preface preface{.instance = endpoint.instance_id, .port = destination_port(), .waits = tries_->waits};
  preface.relies_on_checks = tries_->attempts.relies_on_checks();
  if (!client_->remote().is_unix()) preface.source_address = client_->remote().to_string();
  tries_->dial = std::make_unique<RemoteDial>(worker_, source_, std::move(target), std::move(preface), *this);
  if (tries_->waits && !tries_->recheck) tries_->recheck.emplace(worker_.loop(), [this] { recheck_alternatives(); });
  if (tries_->waits) tries_->recheck->start_after(worker_.limits().attempt_time);
  if (!client_ended_ && early_.size() < kEarlyBytesMax) client_->resume_reading();
}

void OutboundConnection::attempt_failed(EndReport report, const Setback& setback) {
  if (port_ == kAnyPort && (report.reason == ReasonCode::PortUnknown || report.reason == ReasonCode::ConnectRefused)) return try_next_target(std::move(report));
  worker_.metrics().attempt_failed(destination_, report.reason);
  if (captured_.port != 0) worker_.report_unreachable(captured_, destination_, source_, report.reason);
  const MonoTime now = worker_.loop().now();
  inbound_slot_.reset();
  const bool full = report.reason == ReasonCode::ConnectionLimit;  // the instance is healthy: no ejection or failover
  if (full)
    Candidates::rest(tries_->attempts.chosen().use, now + kFullInstanceRest);
  else if (tries_->attempts.candidates().failed(tries_->attempts.chosen().use, now - tries_->began, now))
    worker_.report_ejection(destination_, tries_->attempts.endpoint().instance_id, "unreachable", report);
  const RetryAction action = tries_->retry.decide(setback, {.now = now}).action;  // next_attempt() checks the deadline
  if (action == RetryAction::Fail) return refuse(std::move(report));
  tries_->last_failure = std::move(report);
  tries_->retry_due = true;
  action == RetryAction::Postpone ? tries_->attempts.postpone() : tries_->attempts.exclude(full);
  next_attempt();
}

void OutboundConnection::refuse(EndReport report) {
  const bool policy = report.reason == ReasonCode::DeniedByIntention || report.reason == ReasonCode::DeniedByDefault ||
                      report.reason == ReasonCode::CallerNotAllowed;
  if (policy && source_.is_local_node()) report.text = with_caller(std::move(report.text));
  cut(std::move(report));
}

// Whoever is denied as node/NAME wants to know why it is not the service that it should be.
std::string OutboundConnection::with_caller(std::string text) const {
  const std::string why = why_no_service(*worker_.snapshot(), caller_, worker_.cgroups());
  return why.empty() ? text : fmt::format("{}; {}", text, why);
}

// ---- the program's first bytes, from the dial until the status ----

void OutboundConnection::on_data(ByteView data) {
  net::set_on_close(client_->descriptor(), net::OnClose::Reset);  // as the relay will: bytes are taken that may never arrive
  if (early_.empty()) early_at_ = worker_.loop().turn_began();
  early_.append(data);
  if (early_.size() >= kEarlyBytesMax) client_->pause_reading();
  if (tries_ && tries_->dial) tries_->dial->write_early(data);
}

void OutboundConnection::on_end() { client_ended_ = true; }

// A client that gives up on a silent host is not the cause of the failure.
void OutboundConnection::on_failed(const Error& error) {
  const bool silent = tries_ && tries_->dial && tries_->dial->is_connecting() && worker_.loop().now() - tries_->began >= worker_.limits().attempt_time;
  if (!silent && has_bytes_to_deliver()) return on_end();
  if (!silent) return cut({ReasonCode::ResetBySource, error.message, {}});
  cut({ReasonCode::HostTimeout, "the client gave up waiting for the destination agent", {}, tries_->attempts.endpoint().instance_id});
}

// ---- the result of an attempt ----

void OutboundConnection::on_dial_done(std::unique_ptr<net::ByteStream> stream, ByteView rest) {
  const bool remote = tries_->dial != nullptr;
  const bool early_sent = remote && tries_->dial->sent_early_bytes();
  const MonoTime now = worker_.loop().now();
  if (tries_->attempts.candidates().connected(tries_->attempts.chosen().use, now - tries_->began, now))
    LOG_INFO("ejected instance recovered", {"destination", destination_.text()}, {"endpoint", tries_->attempts.endpoint().instance_id});
  client_->pause_reading();
  if (remote) {
    lease_ = tries_->dial->lease();
    auto fault = take_peer(tries_->dial->trust(), tries_->dial->peer());
    worker_.loop().destroy_later(std::move(tries_->dial));
    if (fault) return cut(std::move(*fault));
  }
  if (client_->failed() && !has_bytes_to_deliver()) return cut({ReasonCode::ResetBySource, {}, {}});
  no_longer_pending();
  snapshot_.reset();
  model::Timeouts timeouts = tries_->attempts.endpoint().timeouts;
  if (!tries_->attempts.endpoint().local) timeouts.idle = timeouts.half_close = {};
  if (tries_->in_session) {
    pinned_ = hash_of(tries_->attempts.endpoint());  // for a hot restart
    session_ = worker_.sessions().hold(session_key(), pinned_);
  }
  use_ = std::move(tries_->attempts.chosen().use);
  tries_.reset();
  const Bytes early = std::exchange(early_, Bytes());
  RelayStart start{.for_source = rest, .source_ended = client_ended_, .source_reset = client_->failed(),
                   .from_source = ByteView(early).substr(header_bytes_), .from_source_at = early_at_};
  if (early_sent) start.destination_has = early.size();
  else start.for_destination = early;  // read for another host, which refused or was not reached; and what tells of the caller
  if (person_) report_connected();
  relay(std::move(client_), std::move(stream), start, timeouts);
}

void OutboundConnection::on_dial_failed(DialFailure failure) {
  const bool native = tries_->dial && tries_->dial->is_native();
  if (tries_->dial) worker_.loop().destroy_later(std::move(tries_->dial));
  client_->pause_reading();
  // A proxy such as Traefik is native only as a client, and serves plain text.
  if (native && (failure.reason == ReasonCode::HandshakeFailed || failure.reason == ReasonCode::HostUnreachable))
    return try_agent(tries_->attempts.endpoint());
  if (failure.in_handshake) worker_.metrics().handshake_failed(Direction::Outbound, failure.reason);
  const bool final = failure.rule == kFinalTimeoutMark;
  if (final) failure.rule.clear();
  EndReport report{failure.reason, std::move(failure.text), std::move(failure.rule),
                   fmt::format("{} at {}", tries_->attempts.endpoint().instance_id, agent_location(*worker_.snapshot(), destination_, tries_->attempts.endpoint()))};
  // Other instances would say the same.
  constexpr ReasonCode kPolicy[] = {ReasonCode::DeniedByIntention, ReasonCode::DeniedByDefault, ReasonCode::TokenRequired, ReasonCode::DeniedByAuthorizer};
  const bool policy = std::find(std::begin(kPolicy), std::end(kPolicy), report.reason) != std::end(kPolicy);
  if (policy || failure.overloaded_here) return refuse(std::move(report));
  Setback setback{Setback::Kind::Unreachable, failure.maybe_delivered};
  if (report.reason == ReasonCode::ConnectTimeout) setback.kind = setback_kind({final, tries_->waits, worker_.loop().now() - tries_->began}, worker_.limits());
  if (report.reason == ReasonCode::HostTimeout && !tries_->waits && connect_timeout(*worker_.snapshot(), source_, destination_) == Duration{}) setback.kind = Setback::Kind::Busy;
  attempt_failed(std::move(report), setback);
}

void OutboundConnection::no_longer_pending() {
  if (std::exchange(pending_, false)) worker_.admission().end_setup(party_);
}

void OutboundConnection::release() {
  no_longer_pending();
  loading_.reset();
  frontend_wait_.reset();
  proxy_header_.reset();
  if (accepted_) accepted_->reset();
  greeting_.reset();
  if (client_) client_->reset();
  client_.reset();
  if (tries_) tries_->connect.reset();
  if (tries_ && tries_->dial) {
    tries_->dial->cancel();
    worker_.loop().destroy_later(std::move(tries_->dial));
  }
  tries_.reset();
  use_ = {};
  snapshot_.reset();
}

}  // namespace mesh::proxy
