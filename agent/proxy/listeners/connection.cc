#include "agent/proxy/listeners/connection.h"

#include <algorithm>

#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/limits/ingress_client.h"
#include "agent/proxy/listeners/connection_table.h"
#include "agent/proxy/listeners/handed_connection.h"
#include "agent/proxy/telemetry/turn_meter.h"
#include "agent/proxy/transport/proxy_header.h"
#include "agent/proxy/worker_context.h"
#include "base/hash.h"
#include "base/telemetry/log.h"
#include "net/ip_network.h"
#include "net/loop/timer_wheel.h"
#include "net/socket/tcp_limits.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

constexpr Duration kRefusingTimeMax = seconds(2);
constexpr Duration kCountCallAfter = seconds(1);
constexpr Duration kRestAfter = milliseconds(500);  // without a request; up to twice as long
// The delay doubles each time a client comes back, because waking it costs more than its memory.
constexpr int kRestDoublingsMax = 6;
constexpr std::size_t kFewConnections = 1024;  // of a worker; with more, the delay stays at kRestAfter
constexpr Duration kRestlessFor = seconds(4);       // who has had none and cannot rest: a stream, or HTTP/2

bool is_ordinary(ReasonCode end) {
  return end == ReasonCode::Connected || end == ReasonCode::ResetBySource || end == ReasonCode::ResetByDestination || end == ReasonCode::Draining;
}

bool decided_by_rules(ReasonCode reason) {
  return reason == ReasonCode::DeniedByIntention || reason == ReasonCode::DeniedByDefault ||
         reason == ReasonCode::NoLongerAllowed;
}

CalledInstance called_instance(const TalliedInstance& instance) {
  return {std::string(instance.node_id), std::string(instance.id), std::string(instance.zone), instance.agent != nullptr ? instance.agent->to_string() : std::string()};
}

// Has only what a TalliedInstance needs.
std::shared_ptr<const MeshEndpoint> called_endpoint(const CalledInstance& called) {
  auto endpoint = std::make_shared<MeshEndpoint>();
  endpoint->node_id = model::NodeId(called.node_id);
  endpoint->instance_id = called.id;
  endpoint->zone = called.zone;
  if (const auto agent = net::Address::parse(called.agent); agent.ok()) endpoint->mesh = *agent;
  return endpoint;
}

}  // namespace

class Connection::Resting final : net::StreamObserver {
 public:
  Resting(Connection& owner, std::unique_ptr<net::ByteStream> stream, const HttpCalls& before)
      : client(std::move(stream)), port(before.port()), kept(before.kept()), owner_(owner) {
    client->set_observer(this);
    client->resume_reading();
  }

  std::unique_ptr<net::ByteStream> client;
  const std::string port;
  const HttpCalls::Kept kept;

 private:
  void on_data(ByteView data) override { owner_.wake(data); }
  void on_end() override { owner_.finish({}); }
  void on_failed(const Error&) override { owner_.finish({}); }

  Connection& owner_;
};

Connection::Connection(ConnectionTable& table, Direction direction)
    : table_(table), worker_(table.worker()), direction_(direction), accepted_at_(worker_.loop().now()) {}

Connection::~Connection() = default;

Status Connection::admit(const ServiceName& service, std::string_view client, bool anyway, BudgetScope scope) {
  destination_ = service;
  Party party{source_.budget_name(), service, ingress_client_ != nullptr, scope};
  party.caller += client;
  MESH_TRY_STATUS(worker_.admit(party, anyway));
  party_ = std::move(party);
  report_use();
  return {};
}

std::string Connection::outside_client(const net::Endpoint& address) { return " for " + net::host_network(address.address().ip); }

std::uint64_t Connection::session_key() const {
  return xxh3_64(destination_.text(), xxh3_64(container_ip_ ? container_ip_->to_string() : source_.text()));
}

void Connection::report_use() const {
  if (direction_ == Direction::Outbound) worker_.loader().report_use(party_.service);
}

model::Decision Connection::decide(const std::string& id, const LocalInstance* instance) {
  instance_ = id;
  model::Decision decision = authorize_now();
  note_audit(decision);
  worker_.admission().count_flow(source_, instance, decision);
  decision.allowed && instance != nullptr ? hold_flow(decision) : open_flow_.reset();
  if (decision.allowed && instance != nullptr)
    worker_.note_call({model::CallKind::Connection, instance->id, source_.text(), direction_ == Direction::Inbound ? peer_node_id() : std::string_view()});
  return decision;
}

std::optional<EndReport> Connection::take_inbound_slot(const LocalInstance& instance) {
  if (instance.limits.connections_max == 0) return std::nullopt;
  auto slot = worker_.take_inbound_slot(instance, source_);
  if (!slot.ok()) return EndReport{ReasonCode::ConnectionLimit, slot.error().message, {}};
  inbound_slot_ = std::move(*slot);
  return std::nullopt;
}

// Once for each connection, also for one that is older than the audit: those that never end are to be known, too.
void Connection::note_audit(const model::Decision& decision) {
  if (!admission_.update(decision)) return;
  worker_.metrics().audited(source_.text(), destination_, decision.reason);
  LOG_INFO("connection would be denied", {"source", source_.text()}, {"destination", destination_.text()}, {"reason", enum_text(decision.reason)},
           {"rule", decision.rule}, {"endpoint", instance_});
}

void Connection::hold_flow(const model::Decision& decision) {
  const FlowRequest request = request_ ? FlowRequest{request_->method, request_->path} : FlowRequest{};
  open_flow_.set(worker_.admission().open_flows(), source_, destination_.text(), decision.granted, request);
}

void Connection::recheck() {
  recheck_person();
  if (finished_) return;
  if (auto rejection = worker_.admission().recheck_export(source_, destination_)) return cut(std::move(*rejection));
  if (http_) return http_->recheck();
  if (instance_.empty()) return;
  if (!request_ || !worker_.admission().awaits_regexes(source_, destination_)) {
    const model::Decision decision = authorize_now();
    if (auto rejection = Admission::recheck(decision)) return cut(std::move(*rejection));
    note_audit(decision);
    if (relay_ || open_flow_.is_set()) hold_flow(decision);  // a relay may come from the previous process
  }
  if (auto rejection = worker_.admission().recheck_instance(instance_, destination_)) return cut(std::move(*rejection));
  // The connection may be older than the limit, or come from the previous process.
  const LocalInstance* instance = relay_ && !inbound_slot_ ? find_instance(*worker_.snapshot(), instance_) : nullptr;
  if (instance != nullptr && instance->limits.connections_max != 0) inbound_slot_ = worker_.force_inbound_slot(*instance);
}

std::optional<EndReport> Connection::take_peer(const net::TrustBundle& found_good_by, Peer peer) {
  peer_ = std::move(peer);
  return check_new_peer(*worker_.snapshot(), *peer_, &found_good_by);
}

void Connection::recheck_peer(std::span<const Bytes> removed_roots) {
  if (finished_ || !peer_) return;
  if (auto fault = check_peer(*worker_.snapshot(), *peer_, removed_roots)) cut(std::move(*fault));
}

void Connection::relay(std::unique_ptr<net::ByteStream> source, std::unique_ptr<net::ByteStream> destination,
                       const RelayStart& start, const model::Timeouts& timeouts) {
  const Duration took = worker_.loop().now() - accepted_at_;
  worker_.metrics().set_up(direction_, took);
  if (direction_ == Direction::Outbound && from_elsewhere() && !person_) worker_.note_call(outside_call(model::CallKind::Connection, source_));
  if (worker_.taps().any()) worker_.taps().show({direction_, source_.text(), destination_, {}, took, instance_}, model::TapEvent::Opened, 0, 0);
  start_relay(std::move(source), std::move(destination), start, timeouts);
}

void Connection::start_relay(std::unique_ptr<net::ByteStream> source, std::unique_ptr<net::ByteStream> destination, const RelayStart& start,
                             const model::Timeouts& timeouts) {
  for (const net::ByteStream* leg : {source.get(), destination.get()})
    net::limit_tcp(leg->descriptor(), leg->remote(), {.user_timeout = timeouts.tcp_user, .keepalive = timeouts.tcp_keepalive});
  has_tcp_limits_ = timeouts.tcp_user > Duration{} || timeouts.tcp_keepalive > Duration{};
  make_relay(std::move(source), std::move(destination), timeouts.idle, timeouts.half_close);
  relay_->start(start);
}

void Connection::make_relay(std::unique_ptr<net::ByteStream> source, std::unique_ptr<net::ByteStream> destination, Duration idle,
                            Duration half_close) {
  const PairHandles handles = worker_.metrics().pair(direction_, source_.text(), destination_);
  const bool pools_source = direction_ == Direction::Inbound && lease_ && worker_.tcp_pool().accepts(*lease_);
  if (!request_) turns_ = std::make_unique<TurnMeter>(worker_.metrics().turns(direction_, source_.text(), destination_), direction_ == Direction::Outbound && from_elsewhere() && !person_);
  const RelayOptions options{idle, half_close, handles.sent_bytes, handles.received_bytes, worker_.share_of(party_), pools_source, turns_.get()};
  relay_ = std::make_unique<Relay>(std::move(source), std::move(destination), options, [this](ReasonCode reason) {
    if (reason == ReasonCode::Connected && lease_) return_to_pool();
    finish({reason, {}, {}});
  });
  const MonoTime now = worker_.loop().now();
  MonoTime first_visit = relay_->has_limit() ? now + relay_->visit(now) : kNever;
  if (call_state_ == CallState::Pending) first_visit = std::min<MonoTime>(first_visit, now + kCountCallAfter);
  if (first_visit != kNever) table_.rounds().join(*this, first_visit);
}

void Connection::return_to_pool() {
  auto leg = direction_ == Direction::Inbound ? relay_->take_source() : relay_->take_destination();
  std::unique_ptr<net::TlsStream> stream(static_cast<net::TlsStream*>(leg.release()));
  if (!stream->end_stream()) return;
  if (has_tcp_limits_) net::clear_tcp_limits(stream->descriptor(), stream->remote());
  worker_.tcp_pool().put(direction_, {std::move(stream), {source_, destination_}, std::move(*peer_), *lease_}, relay_->ready_sent());
}

void Connection::serve_http(const std::string& port, std::unique_ptr<net::ByteStream> client, Bytes early) {
  worker_.metrics().set_up(direction_, worker_.loop().now() - accepted_at_);
  start_http(port, std::move(client), std::move(early));
}

void Connection::refuse_http(EndReport report, std::unique_ptr<net::ByteStream> client) {
  start_http({}, std::move(client), {}, std::move(report));
}

void Connection::start_http(const std::string& port, std::unique_ptr<net::ByteStream> client, Bytes early, std::optional<EndReport> refusal) {
  call_state_ = CallState::None;
  if (direction_ == Direction::Outbound) table_.rounds().join(*this, worker_.loop().now() + rest_delay());
  http_ = std::make_unique<HttpCalls>(
      worker_, HttpOrigin{direction_, source_, destination_, port, client->remote(), refusal ? std::make_shared<const EndReport>(std::move(*refusal)) : nullptr, party_.caller, outsider_, pinned_, direct_, ingress_client_, frontend_, container_ip_, std::string(peer_node_id()), captured_}, std::move(client), std::move(early), worker_.share_of(party_),
      [this](EndReport report) {
        if (report.endpoint.starts_with(kUnexpectedProxyHeader)) destination_ = {};  // a fault of the listener, not of its service
        finish(std::move(report));
      }, [this](HttpCalls::Switched switched) {
        worker_.loop().destroy_later(std::move(http_));
        table_.rounds().leave(*this);
        if (ingress_client_) (void)ingress_client_->update(0, 0);
        destination_ = std::move(switched.service);
        instance_ = std::move(switched.instance);
        request_ = std::make_unique<const AllowedRequest>(std::move(switched.request));
        if (!instance_.empty()) hold_flow(authorize_now());
        if (switched.peer) peer_ = std::move(switched.peer);
        use_ = std::move(switched.use);
        upstream_place_ = std::move(switched.place);
        inbound_slot_ = std::move(switched.inbound_slot);
        service_slot_ = std::move(switched.service_slot);
        start_relay(std::move(switched.client.stream), std::move(switched.server.stream),
                    {.for_source = switched.server.early, .for_destination = switched.client.early, .source_ended = switched.client.ended, .websocket = switched.websocket},
                    switched.timeouts);
        table_.tell_if_ending(*this);
      });
  if (http_->origin().refusal) http_->shut_down(worker_.loop().now() + kRefusingTimeMax);
  table_.tell_if_ending(*this);
}

Duration Connection::visit(MonoTime now) {
  if (relay_) return visit_relay(now);
  if (auto excess = http_ && ingress_client_ ? http_->report_usage() : std::nullopt) {
    cut(std::move(*excess));
    return {};
  }
  if (http_) return net::sweep_time(now, rest_if_silent()) - now;
  end_rest();
  return {};
}

Duration Connection::visit_relay(MonoTime now) {
  if (call_state_ == CallState::Pending) {
    tally_open();
    if (awaits_response()) return relay_->has_limit() ? std::min(kCountCallAfter, relay_->visit(now)) : kCountCallAfter;
    count_call(ReasonCode::Connected);
    if (tried_) tried_ = std::make_shared<const MeshEndpoint>(*tried_);  // the original keeps its whole list alive
  }
  if (relay_->has_limit()) return relay_->visit(now);
  table_.rounds().leave(*this);
  return {};
}

void Connection::tally_open() {
  if (!tallied_open_ && is_tallied_here()) tallied_open_ = worker_.call_tally().count_open(source_, destination_);
}

// A call counts at its source, unless that reports to another cluster or is not an agent.
bool Connection::is_tallied_here() const {
  return worker_.call_tally().enabled() && !destination_.empty() && (direction_ == Direction::Outbound || source_.is_remote() || direct_);
}

TalliedInstance Connection::tallied_instance() const {
  TalliedInstance instance(destination_, tried_.get());
  if (direction_ == Direction::Inbound && find_instance(*worker_.snapshot(), instance_, destination_.text()) != nullptr) {
    instance.node_id = worker_.snapshot()->node_id.text();
    instance.id = instance_;
  }
  return instance;
}

void Connection::tally_turns() {
  if (!turns_) return;
  const TalliedTimes times = turns_->take(worker_.loop().turn_began());
  if (!times.empty() && is_tallied_here()) worker_.call_tally().count_turns(source_, destination_, tallied_instance(), times, direct_ != nullptr);
}

void Connection::tally_in_flight() {
  if (finished_) return;
  tally_turns();
  if (direction_ != Direction::Outbound) return;
  if (http_) return http_->tally_waiting();
  if (!relay_ || !tried_) return;
  TalliedFlight flight;
  flight.sent = relay_->bytes_to_destination() - std::exchange(tallied_.sent, relay_->bytes_to_destination());
  flight.received = relay_->bytes_to_source() - std::exchange(tallied_.received, relay_->bytes_to_source());
  flight.stuck = flight.received == 0 && tallied_.received != 0 && relay_->source_sent_last() ? 1 : 0;
  if (flight.empty()) return;
  CallTally& tally = worker_.call_tally();
  tally.count_in_flight(source_, destination_, {destination_, tried_.get()}, flight);
  if (peer_) tally.links().sample({source_, destination_, tried_->node_id.text()}, relay_->destination_socket());
}

// The traffic history takes other connections from the metrics of their source's agent.
void Connection::tally_end(ReasonCode reason) const {
  if (tallied_open_) worker_.call_tally().count_closed(source_, destination_);
  const bool forwarded = direction_ == Direction::Outbound && source_.is_person();  // the metrics do not name people
  if (!(direct_ || forwarded) || source_.empty() || destination_.empty() || !worker_.call_tally().enabled()) return;
  const auto rest = [forwarded](std::uint64_t all, std::uint64_t tallied) { return forwarded ? all - tallied : all; };
  worker_.call_tally().count_direct(source_, destination_, {reason, relay_ ? rest(relay_->bytes_to_destination(), tallied_.sent) : 0,
                                                            relay_ ? rest(relay_->bytes_to_source(), tallied_.received) : 0});
}

bool Connection::awaits_response() const {
  return response_key_ != 0 && relay_->bytes_to_destination() != 0 && relay_->bytes_to_source() == 0 &&
         relay_->left_unanswered_at() == kNever && worker_.responses().expects_response(response_key_);
}

// Returns true if the caller sent data and gave up waiting for an instance that has stopped responding.
bool Connection::record_response() {
  if (response_key_ == 0 || !relay_ || relay_->bytes_to_destination() == 0) return false;
  ResponseHistory& history = worker_.responses();
  const bool responded = relay_->bytes_to_source() != 0;
  const MonoTime left = relay_->left_unanswered_at();
  if (left == kNever) {
    if (responded) history.responded(response_key_, worker_.loop().now());
    return false;
  }
  history.left_unanswered(response_key_);
  return !responded && left - accepted_at_ >= model::kAbandonedCallTime && history.is_silent_since(response_key_, accepted_at_);
}

// An error that ends a connection which was already counted is another call.
void Connection::count_call(ReasonCode reason) {
  if (call_state_ == CallState::None || destination_.empty()) return;
  if (call_state_ == CallState::Pending && record_response()) reason = ReasonCode::AnswerTimeout;
  const model::CallEnd end{.reason = reason,
                           .established = relay_ != nullptr,
                           .responded = relay_ && relay_->bytes_to_source() != 0,
                           .public_client = direction_ == Direction::Outbound && from_elsewhere(),
                           .took = worker_.loop().now() - accepted_at_};
  const model::CallResult result = model::classify_call(end);
  if (std::exchange(call_state_, CallState::Counted) == CallState::Counted && result == model::CallResult::Succeeded) return;
  worker_.metrics().tcp_call(direction_, source_.text(), destination_, result);
  if (!is_tallied_here()) return;
  worker_.call_tally().count({.source = source_, .destination = destination_, .end = end, .result = result, .instance = tallied_instance(), .subset = subset_, .direct = direct_ != nullptr});
}

// An ingress client's memory is counted at each visit, so its visits stay frequent.
Duration Connection::rest_delay() const { return ingress_client_ || table_.size() > kFewConnections ? kRestAfter : kRestAfter * (1 << rest_doublings_); }

Duration Connection::rest_if_silent() {
  const auto requests = static_cast<std::uint32_t>(http_->totals().requests);
  if (std::exchange(requests_seen_, requests) != requests) return rest_delay();
  if (!http_->silent()) return kRestlessFor;
  resting_ = std::make_unique<Resting>(*this, std::move(http_->release()->stream), *http_);
  worker_.loop().destroy_later(std::move(http_));
  worker_.metrics().families().http_rests.add();
  return net::Http1ServerOptions().idle_time_max;
}

void Connection::wake(ByteView first) {
  Resting& before = *resting_;
  worker_.loop().destroy_later(std::move(resting_));  // it is calling
  table_.rounds().leave(*this);
  before.client->pause_reading();
  if (rest_doublings_ < kRestDoublingsMax) ++rest_doublings_;
  start_http(before.port, std::move(before.client), Bytes(first));
  http_->go_on_from(before.kept);
}

void Connection::end_rest() {
  resting_->client->shutdown_write();
  finish({});
}

model::Decision Connection::authorize_now() const {
  if (!request_) return worker_.admission().authorize(source_, destination_);
  std::vector<std::pair<std::string, std::string>> headers;
  for (std::size_t n = 0; n + 1 < request_->headers.size(); n += 2) headers.emplace_back(request_->headers[n], request_->headers[n + 1]);
  model::HttpFacts facts{request_->method, request_->path, headers, request_->query};
  RequestTokens tokens(worker_.snapshot()->tokens, worker_.tokens(), facts, {.has_begun = true, .session_from = source_.text()});
  facts.tokens = &tokens;
  return worker_.admission().authorize(source_, destination_, &facts);
}

// ---- from process to process ----

void Connection::hold(MonoTime deadline) {
  if (relay_ || finished_) return;
  if (person_) return drain(deadline);  // the next process has no certificate for its requests
  table_.rounds().leave(*this);
  if (resting_) resting_->client->pause_reading();
  if (http_) http_->hold(deadline);
  wind_down();
}

void Connection::drain(MonoTime deadline) {
  if (relay_) relay_->go_away();
  if (resting_) end_rest();
  if (http_) http_->shut_down(deadline);
  if (!finished_) wind_down();
}

bool Connection::settled() const { return http_ ? http_->releasable() : relay_ || resting_; }

std::optional<HandedConnection> Connection::hand_over() {
  if (finished_) return std::nullopt;
  HandedConnection handed;
  if (http_ || resting_) {
    auto client = http_ ? http_->release() : net::HttpConnection{std::move(resting_->client), {}};
    if (!client) return std::nullopt;
    net::HandedStream socket = client->stream->hand_over();
    if (!socket.socket) return std::nullopt;
    handed.source = std::move(socket.socket);
    handed.state.http = HttpState{std::move(socket.state), std::move(client->early), http_ ? http_->port() : resting_->port, outsider_ ? *outsider_ : Outsider()};
  } else {
    auto sockets = relay_ ? relay_->hand_over(handed.state.relay) : std::nullopt;
    if (!sockets) return std::nullopt;
    std::tie(handed.source, handed.destination) = std::move(*sockets);
    if (!handed.source || !handed.destination) return std::nullopt;  // too many are open for a copy
    tally_turns();
    if (turns_) handed.state.turns = turns_->hand_over(worker_.loop().turn_began());
    if (tried_) handed.state.called = called_instance(tallied_instance());
    table_.rounds().leave(*this);
  }
  fill_state(handed.state);
  return handed;
}

void Connection::fill_state(ConnectionState& state) const {
  state.side = side_of(direction_);
  state.source = source_.text();
  state.destination = destination_;
  state.instance = instance_;
  state.pinned = pinned_;
  state.has_tcp_limits = has_tcp_limits_;
  if (frontend_.port != 0) state.frontend = frontend_.to_string();
  if (captured_.port != 0) state.captured = captured_.to_string();
  if (container_ip_) state.container_ip = container_ip_->to_string();
  state.peer = peer_;
  if (person_) state.person_token = person_->token;
  state.from_elsewhere = from_elsewhere();
  if (ingress_client_) state.listener = ingress_client_->listener().to_string();
  state.age = worker_.loop().now() - accepted_at_;
  if (request_) state.request = *request_;
  if (!direct_) return;
  state.direct = *direct_;
  // For exposed paths this names no service, so a release that skips `direct` forwards nothing.
  state.destination = party_.service;
}

void Connection::take_state(const ConnectionState& before, const net::Endpoint& client) {
  source_ = CallerName::parse(before.source);
  instance_ = before.instance;
  pinned_ = before.pinned;
  if (const auto frontend = net::Address::parse(before.frontend); frontend.ok()) frontend_ = *frontend;
  if (const auto captured = net::Address::parse(before.captured); captured.ok()) captured_ = *captured;
  if (const auto ip = net::IpAddress::parse(before.container_ip); ip.ok()) container_ip_ = *ip;
  peer_ = before.peer;
  accepted_at_ -= before.age;
  call_state_ = before.request ? CallState::None : CallState::Counted;
  if (before.request) request_ = std::make_unique<const AllowedRequest>(*before.request);
  if (!before.person_token.empty()) {
    person_ = std::make_unique<Person>(Person{before.person_token});
    CHECK(take_person_slot(UINT32_MAX));
  } else if (before.from_elsewhere && direction_ == Direction::Outbound && !client.is_unix()) {
    const auto listener = net::Address::parse(before.listener);  // releases up to 0.2.0 send none
    ingress_client_ = std::make_shared<IngressClient>(worker_.ingress(), source_.text(), listener.ok() ? *listener : net::Address{}, client.address().ip);
    CHECK(!ingress_client_->admit(IngressClient::Checks::None));
  }
  const BudgetScope scope = direction_ == Direction::Inbound && before.http && !before.direct ? BudgetScope::Host : BudgetScope::Both;
  CHECK(admit(ServiceName::parse(before.destination), ingress_client_ ? outside_client(client) : std::string(), true, scope).ok());  // what flows is not cut by a limit for new ones
  if (!before.direct) return;
  direct_ = std::make_shared<const DirectTarget>(*before.direct);
  destination_ = ServiceName::local(direct_->service);
}

void Connection::go_on(const ConnectionState& before, std::unique_ptr<net::ByteStream> client) {
  take_state(before, client->remote());
  net::clear_tcp_limits(client->descriptor(), client->remote());
  if (before.from_elsewhere && direction_ == Direction::Outbound && !person_) outsider_ = std::make_shared<const Outsider>(before.http->outsider);
  start_http(before.http->port, std::move(client), before.http->early);
}

void Connection::go_on(const ConnectionState& before, std::unique_ptr<net::ByteStream> source, std::unique_ptr<net::ByteStream> destination) {
  take_state(before, source->remote());
  const auto seems_limited = [](const net::ByteStream& leg) { return net::seems_limited(leg.descriptor(), leg.remote()); };
  has_tcp_limits_ = before.has_tcp_limits ? *before.has_tcp_limits : seems_limited(*source) || seems_limited(*destination);
  for (const net::ByteStream* leg : {source.get(), destination.get()})
    if (!has_tcp_limits_) net::clear_tcp_limits(leg->descriptor(), leg->remote());  // silence_timeout may have changed
  if (pinned_ != model::kAnyInstance && has_port_ranges(*worker_.snapshot(), destination_)) session_ = worker_.sessions().hold(session_key(), pinned_);
  make_relay(std::move(source), std::move(destination), before.relay.idle, before.relay.half_close);
  if (turns_) turns_->resume(before.turns, worker_.loop().turn_began());
  if (before.called) tried_ = called_endpoint(*before.called);
  tallied_.sent = before.relay.sent;
  tallied_.received = before.relay.received;
  if (tried_ && peer_) worker_.call_tally().links().adopt({source_, destination_, tried_->node_id.text()}, relay_->destination_socket());
  tally_open();
  relay_->go_on(before.relay);
}

model::LiveConnection Connection::live() const {
  const ProxySnapshot& snapshot = *worker_.snapshot();
  model::LiveConnection out;
  out.side = side_of(direction_);
  out.source = source_.text();
  out.destination = destination_;
  if (peer_) out.peer = direction_ == Direction::Inbound ? host_name(snapshot, source_, peer_->node_id) : host_name(snapshot, destination_, peer_->node_id);
  if (!instance_.empty()) {
    const model::Decision decision = authorize_now();
    out.rule = decision.rule.empty() ? "default" : decision.rule;
    out.audited = decision.audited();
  }
  out.age = worker_.loop().now() - accepted_at_;
  if (http_ || resting_) {
    const HttpCalls::Totals& totals = http_ ? http_->totals() : resting_->kept.totals;
    if (http_ || resting_->client) out.from = (http_ ? http_->client() : resting_->client->remote()).to_string();
    out.requests = totals.requests;
    out.sent = totals.sent;
    out.received = totals.received;
  }
  if (http_) out.waiting = http_->waiting();
  else if (turns_) out.waiting = turns_->waiting(worker_.loop().now());
  describe(out);
  if (relay_ == nullptr) return out;
  out.from = relay_->source_address().to_string();
  out.to = relay_->destination_address().to_string();
  out.sent = relay_->bytes_to_destination();
  out.received = relay_->bytes_to_source();
  return out;
}

// A UDP tunnel is not a call: it stays open while idle, and its delivery notes each datagram.
void Connection::add_open_calls(OpenCalls& calls) const {
  const bool at_gateway = direction_ == Direction::Outbound && from_elsewhere() && !person_;
  const std::string_view caller_node = direction_ == Direction::Inbound ? peer_node_id() : std::string_view();
  if (http_) {
    const std::vector<HttpCall*> running = http_->running();
    if (at_gateway) calls.add(outside_call(model::CallKind::Request, source_), running.size());
    for (const HttpCall* call : running)
      if (const std::string& id = call->current().instance; !id.empty()) calls.add({model::CallKind::Request, id, source_.text(), caller_node});
  } else if (relay_ || call_state_ == CallState::Pending) {
    if (at_gateway && relay_) calls.add(outside_call(model::CallKind::Connection, source_));
    if (!instance_.empty() && (relay_ || authorize_now().allowed)) calls.add({model::CallKind::Connection, instance_, source_.text(), caller_node});
  }
}

void Connection::on_instance_down(model::InstanceHash instance, const std::string& port) {
  if (finished_ || captured_.port == 0 || pinned_ != instance || table_.is_held()) return;  // held: it may have been handed over
  if (resting_ && resting_->port == port) end_rest();
  if (http_ && http_->port() == port) http_->shut_down(kNever);
}

void Connection::cut(EndReport report) {
  if (finished_) return;
  if (relay_) relay_->reset();
  finish(std::move(report));
}

void Connection::finish(EndReport report) {
  if (finished_) return;
  finished_ = true;
  open_flow_.reset();
  inbound_slot_.reset();
  service_slot_.reset();
  table_.rounds().leave(*this);
  if (http_) {
    http_->stop(report);
    worker_.loop().destroy_later(std::move(http_));  // it may be calling
  }
  if (resting_) {
    resting_->client.reset();
    worker_.loop().destroy_later(std::move(resting_));
  }
  on_finish(report);
  release();
  session_.reset();
  log_end(report);
  show_end(report);
  if (ingress_client_) ingress_client_->release();
  if (!is_ordinary(report.reason) && report.reason != ReasonCode::RateLimited) {  // a limit per client is not a failure
    const std::string& destination = destination_.empty() ? report.endpoint : destination_.text();
    worker_.failures().record({direction_ == Direction::Inbound, source_.text(), destination, report.reason},
                              worker_.loop().now());
  }
  count_call(report.reason);
  if (turns_) turns_->on_close(worker_.loop().turn_began());
  tally_turns();
  tally_end(report.reason);
  worker_.metrics().closed(direction_, source_.text(), destination_, report.reason);
  if (!party_.service.empty()) worker_.leave(party_);
  table_.remove(*this);
}

// One that carried HTTP has shown its requests.
void Connection::show_end(const EndReport& report) const {
  if (!worker_.taps().any() || (!relay_ && is_ordinary(report.reason))) return;
  const Taps::Ended ended{direction_, source_.text(), destination_, report, worker_.loop().now() - accepted_at_, instance_};
  worker_.taps().show(ended, model::TapEvent::Closed, relay_ ? relay_->bytes_to_destination() : 0, relay_ ? relay_->bytes_to_source() : 0);
}

void Connection::log_end(const EndReport& report) const {
  if (!is_ordinary(report.reason)) return log_refused(report);
  if (!log_enabled(LogLevel::Debug)) return;
  LOG_DEBUG("connection ended", {"side", enum_text(side_of(direction_))}, {"source", source_.text()}, {"destination", destination_.text()},
            {"reason", enum_text(report.reason)}, {"sent", relay_ ? relay_->bytes_to_destination() : 0},
            {"received", relay_ ? relay_->bytes_to_source() : 0}, {"took", worker_.loop().now() - accepted_at_});
}

// What an operator looks for when something does not work: who, to whom, why, by which rule.
void Connection::log_refused(const EndReport& report) const {
  if (!log_enabled(LogLevel::Info)) return;
  const std::string_view rule = report.rule.empty() && decided_by_rules(report.reason) ? std::string_view("default") : std::string_view(report.rule);
  const std::string& endpoint = report.endpoint.empty() ? instance_ : report.endpoint;
  const Duration took = worker_.loop().now() - accepted_at_;
  if (relay_)
    LOG_INFO("connection closed", {"side", enum_text(side_of(direction_))}, {"source", source_.text()}, {"destination", destination_.text()},
             {"reason", enum_text(report.reason)}, {"rule", rule}, {"endpoint", endpoint}, {"text", report.text},
             {"sent", relay_->bytes_to_destination()}, {"received", relay_->bytes_to_source()}, {"took", took});
  else
    LOG_INFO("connection refused", {"side", enum_text(side_of(direction_))}, {"source", source_.text()}, {"destination", destination_.text()},
             {"reason", enum_text(report.reason)}, {"rule", rule}, {"endpoint", endpoint}, {"text", report.text},
             {"took", took});
}

}  // namespace mesh::proxy
