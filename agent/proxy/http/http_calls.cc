#include "agent/proxy/http/http_calls.h"

#include "agent/proxy/balancing/frontends.h"
#include "agent/proxy/http/authorization.h"
#include "agent/proxy/http/call/tally.h"
#include "agent/proxy/limits/ingress_client.h"
#include "agent/proxy/transport/proxy_header.h"
#include "agent/proxy/usage/api_meter.h"
#include "agent/proxy/worker_context.h"
#include "base/clock.h"
#include "base/telemetry/log.h"
#include "model/names.h"
#include "net/http/headers.h"
#include "net/http/websocket.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

constexpr std::uint32_t kClientStreamsMax = 16'384;  // of one HTTP/2 connection
constexpr std::uint32_t kIngressStreamsMax = 1'024;
constexpr std::size_t kLargePieceBytes = 16 * 1024;
constexpr int kGivenUpStatus = 499;  // as nginx counts clients that did not wait for the answer

// Were HTTP spoken behind an upgrade, also in TLS (RFC 2817), nobody would look at its requests.
bool names_http(std::string_view upgrade) {
  const std::string folded = model::fold_name(upgrade);
  return folded.find("h2") != std::string::npos || folded.find("http") != std::string::npos || folded.find("tls") != std::string::npos;
}

std::size_t head_bytes(const net::HttpRequest& head) {
  std::size_t bytes = head.target.size();
  for (const auto& [name, value] : head.headers.fields()) bytes += name.size() + value.size();
  return bytes;
}

}  // namespace

HttpCalls::HttpCalls(WorkerContext& worker, HttpOrigin from, OnEnd on_end)
    : worker_(worker),
      from_(std::move(from)),
      at_gateway_(model::is_gateway_listener(from_.destination.text())),
      on_end_(std::move(on_end)),
      metrics_(worker.metrics().http(from_.direction, from_.source.text(), from_.destination)) {}

HttpCalls::HttpCalls(WorkerContext& worker, HttpOrigin from, std::unique_ptr<net::ByteStream> client, Bytes early, std::shared_ptr<net::StreamShare> share, OnEnd on_end, OnSwitched on_switched)
    : HttpCalls(worker, std::move(from), std::move(on_end)) {
  on_switched_ = std::move(on_switched);
  share_ = std::move(share);
  const HttpPeer peer = !from_.is_agent() ? HttpPeer::Application : from_.source.is_remote() ? HttpPeer::RemoteAgent : HttpPeer::Agent;
  client->set_options(stream_options_for(peer, share_));
  net::HttpServerOptions options{.http1 = {.window_bytes = kHttp1WindowBytes}, .http2 = worker.http().http2_options_for(peer)};
  options.http2.share = share_;
  if (from_.is_agent() && !from_.refusal) {
    auto slot = worker.admission().take_slot({from_.caller, from_.destination, false, BudgetScope::Unauthorized}, false);
    if (slot.ok()) unauthorized_slot_ = std::move(*slot);
    else from_.refusal = std::make_shared<const EndReport>(EndReport{ReasonCode::Overloaded, slot.error().message, {}});
  }
  limited_ = from_.is_agent() && limits_connections();
  if (limited_) options.http2.workers = 1;  // additional connections would use up the limit
  options.http2.idle_time_max = options.http1.idle_time_max;
  options.http2.forwards_pings = !from_.is_agent();
  options.http2.queue_bytes_max = SIZE_MAX;  // the share limits it
  if (!from_.is_agent()) options.http2.streams_max = options.http2.resets_burst = from_.ingress_client ? kIngressStreamsMax : kClientStreamsMax;
  session_ = net::serve_http(std::move(client), options, *this, std::move(early));
}

HttpCalls::~HttpCalls() {
  if (!completed_) return;
  completed_->owner = nullptr;
  completed_->calls.clear();  // they refer to this
}

std::optional<net::HttpConnection> HttpCalls::release() {
  publish_completed();
  return login_ ? std::nullopt : session_->release();
}

HttpCall& HttpCalls::add(std::unique_ptr<net::HttpStream> client, net::HttpRequest&& head, bool ends) {
  HttpCall& call = *calls_.emplace_back(std::make_unique<HttpCall>(*this, std::move(client), std::move(head), ends));
  call.set_slot(static_cast<std::uint32_t>(calls_.size() - 1));
  if (!is_mirror() && !from_.is_exposed()) join_flow_table(worker_.admission().open_flows());
  return call;
}

// The requests that this host's policy has admitted.
void HttpCalls::add_open_flows(OpenFlows& flows) const {
  for (const auto& call : calls_) {
    if (call->current().instance.empty() || (!call->awaits_response() && call->status() == 0)) continue;
    const AdmissionState& state = call->stages().access.state;
    flows.add(from_.source, call->service().text(), state.overrides_denials() && !state.audited(), {call->request().head.method_text, call->request().path});
  }
}

std::vector<HttpCall*> HttpCalls::running() const {
  std::vector<HttpCall*> all;
  for (const auto& call : calls_) all.push_back(call.get());
  return all;
}

void HttpCalls::go_away() {
  ending_ = true;
  idle_entry_.reset();
  for (HttpCall* call : running()) call->go_away();
}

void HttpCalls::hold(MonoTime deadline) {
  if (deadline != kNever) go_away();  // a graceful replacement lets WebSockets drain
  login_ ? session_->shut_down(deadline) : session_->hold(deadline);  // a login cannot move to another process
}

// An HTTP/1.1 client learns that its login has ended as it would without the proxy: its connection closes.
void HttpCalls::bind_login(bool http1) {
  if (login_) return;
  login_ = std::make_unique<BoundLogin>(http1, [this, http1] {
    if (http1 && session_) session_->shut_down(kNever);
  });
}

void HttpCalls::shut_down(MonoTime deadline) {
  go_away();
  session_->shut_down(deadline);
}

void HttpCalls::ask_once(std::unique_ptr<net::HttpStream> client, net::HttpRequest head, bool ends, std::shared_ptr<const model::RouteWay> way, Duration timeout, bool has_session) {
  HttpCall& call = add(std::move(client), std::move(head), ends);
  if (has_session) call.keep_session();
  call.start_internal(std::move(way), timeout);
}

void HttpCalls::on_request(std::unique_ptr<net::HttpStream> stream, net::HttpRequest head, bool ends) {
  ++totals_.requests;
  if (auto rejection = from_.ingress_client ? from_.ingress_client->admit_request(calls_.size() + 1, head_bytes(head)) : std::nullopt) {
    LOG_INFO("client request rejected", {"source", from_.source.text()}, {"listener", from_.ingress_client->listener().to_string()}, {"text", rejection->text});
    net::HttpResponse response = local_response(*rejection);
    response.body.clear();
    response.closes = !ends;
    metrics_->count_status(response.status);
    if (is_grpc_call(head)) metrics_->count_grpc(to_grpc_error(response, *rejection));
    return stream->answer(std::move(response), true);
  }
  if (from_.direction == Direction::Outbound)
    if (auto last = prepare_outbound(from_, head)) return stream->answer(std::move(*last), true);
  if (!head.upgrade.empty() && (names_http(head.upgrade) || from_.is_exposed())) head.upgrade.clear();
  if (from_.frontend.port != 0) follow_frontend();
  if (idle_entry_) idle_entry_->set_busy();
  else if (from_.is_agent() && !ending_ && !stream->has_own_connection())  // HTTP/1.1 cannot close without risking a request
    idle_entry_.emplace(worker_.idle_connections(), [this] { ask_to_reconnect(); });
  add(std::move(stream), std::move(head), ends).start();
}

// Without the proxy, the client's connection would end with its backend, and the next one would get another.
void HttpCalls::follow_frontend() {
  const ProxySnapshotPtr& snapshot = worker_.snapshot();
  if (frontend_checked_.lock() == snapshot) return;
  frontend_checked_ = snapshot;
  std::optional<BackendChoice> choice;
  if (const Frontend* frontend = find_frontend(*snapshot, from_.frontend)) {
    const std::uint64_t seed = backend_seed(*frontend, from_.address.address().ip, worker_.rng());
    choice = choose_backend(*snapshot, *frontend, {seed, from_.destination.text(), from_.pinned});
  }
  // A new connection may reach another service, or bypass the mesh. Open streams continue, as without the proxy.
  if (!choice) return session_->shut_down(kNever);
  if (choice->instance == model::kAnyInstance) return;
  const MeshEndpoint* next = find_pinned(*snapshot, from_.destination.text(), choice->backend->port, choice->instance);
  if (next == nullptr || !next->http) return session_->shut_down(kNever);
  from_.pinned = choice->instance;
  from_.port = choice->backend->port;
}

std::optional<EndReport> HttpCalls::report_usage() const {
  const net::HttpSessionUsage usage = session_->usage();
  std::size_t bytes = usage.header_bytes + usage.input_bytes + usage.output_bytes + usage.unsent_bytes;
  for (const auto& call : calls_) bytes += head_bytes(call->request().head) + call->unsent_body_bytes();
  return from_.ingress_client->update(calls_.size(), bytes);
}

// A load balancer sends its header first and in one piece, as the PROXY protocol requires.
void HttpCalls::on_malformed(ByteView input) {
  if (!from_.ingress_client || !from_.outsider || from_.outsider->tls || totals_.requests != 0) return;
  const auto header = parse_proxy_header(input);
  sent_proxy_header_ = header.ok() && header->size <= input.size();
}

void HttpCalls::on_closed(const Status& why) {
  OnEnd done = std::move(on_end_);
  if (done && sent_proxy_header_)
    return done(unexpected_proxy_header(ReasonCode::ProtocolError, client_text_ + " sent a PROXY protocol header", from_.ingress_client->listener()));
  if (done) done(why.ok() ? EndReport{} : EndReport{ReasonCode::ResetBySource, why.error().message, {}});
}

// ---- what the caller may have under way ----

// Looked up once for each version of all that is said of callers.
const model::UpstreamSettings* HttpCalls::upstream() {
  const ProxySnapshot& now = *worker_.snapshot();
  if (now.upstreams == upstreams_ || from_.direction == Direction::Inbound) return upstream_.get();
  upstreams_ = now.upstreams;
  upstream_ = find_upstream(now, from_.source, from_.destination);
  if (upstream_ != nullptr && upstream_->limits && breaker_ == nullptr) breaker_ = worker_.breaker({from_.caller.empty() ? from_.source.text() : from_.caller, from_.destination});
  return upstream_.get();
}

Result<InboundSlot> HttpCalls::share_inbound_slot(const LocalInstance& instance) {
  std::erase_if(inbound_slots_, [](const auto& entry) { return entry.second.expired(); });
  for (const auto& [id, slot] : inbound_slots_)
    if (id == instance.id) return slot.lock();
  MESH_TRY(taken, worker_.take_inbound_slot(instance, from_.source));
  inbound_slots_.emplace_back(instance.id, taken);
  return taken;
}

Status HttpCalls::hold_service_slot(const net::HttpRequest& head) {
  const bool counts = limited_ || (from_.is_agent() && (login_ || !head.upgrade.empty()));
  return counts && !service_slot_ ? take_service_slot(false) : Status{};
}

Status HttpCalls::take_service_slot(bool force) {
  MESH_TRY(slot, worker_.admission().take_slot({from_.caller, from_.destination, false, BudgetScope::Service}, force));
  service_slot_ = std::move(slot);
  return {};
}

void HttpCalls::on_idle() {
  leave_flow_table();
  if (login_) return;
  service_slot_.reset();
  if (idle_entry_) idle_entry_->set_idle();
}

void HttpCalls::learn(Duration took, MonoTime now) {
  if (upstream_ && upstream_->limits && upstream_->limits->adaptive) breaker_->answered(took, now);
}

void HttpCalls::stop(const EndReport& why) {
  on_end_ = nullptr;
  on_switched_ = nullptr;
  leave_flow_table();
  idle_entry_.reset();
  service_slot_.reset();
  unauthorized_slot_.reset();
  session_.reset();
  publish_completed();
  for (auto& call : std::exchange(calls_, {})) {
    record(*call, why);
    call->drop();
    worker_.loop().destroy_later(std::move(call));
  }
  login_.reset();
}

bool HttpCalls::limits_connections() const {
  const ServiceEndpoints* service = borrow_endpoints(*worker_.snapshot(), from_.destination);
  return service != nullptr && service->connections_max != 0;
}

void HttpCalls::recheck() {
  const bool was_limited = std::exchange(limited_, from_.is_agent() && limits_connections());
  if (limited_ && !was_limited && !service_slot_ && !calls_.empty()) CHECK(take_service_slot(true).ok());  // requests are older than the limit
  if (!from_.is_exposed())
    for (HttpCall* call : running()) call->recheck();
  // The client must reconnect, because the port may soon belong to another instance.
  if (from_.direct && session_ && !ending_ && find_instance(*worker_.snapshot(), from_.direct->instance, from_.direct->service) == nullptr)
    shut_down(kNever);
}

// ---- what became of it ----

void HttpCalls::switched(const HttpCall& call, net::HttpConnection client, net::HttpConnection server, InstanceUse use, BreakerPlace place) {
  leave_flow_table();
  publish_completed();
  record(call, {});
  Switched out{std::move(client), std::move(server), call.service(), call.current().instance, {call.request().head.method_text, std::string(call.request().head.path()), {}, std::string(call.request().head.query())}, {}, {}, std::move(use), std::move(place)};
  out.websocket = net::is_websocket(call.request().head);
  out.inbound_slot = call.current().inbound_slot;
  out.service_slot = std::move(service_slot_);
  on_authorized();
  if (call.current().dedicated != nullptr) out.peer = call.current().dedicated->peer();
  else if (from_.direction == Direction::Outbound && out.instance.empty())
    out.peer = worker_.http().agent(HttpPools::AgentKey::of(from_.source, out.service, call.instances().endpoint(), net::HttpPoolOptions::Version::Http1)).peer();
  for (const auto& [name, value] : call.request().head.headers.fields())
    if (name != kSessionHeader || has_own_session_header(from_, call.request())) out.request.headers.insert(out.request.headers.end(), {std::string(name), std::string(value)});
  out.request.headers.insert(out.request.headers.end(), {"upgrade", call.request().head.upgrade});
  if (const LocalInstance* instance = find_instance(*worker_.snapshot(), call.current().instance)) out.timeouts = instance->timeouts;
  OnSwitched done = std::move(on_switched_);
  done(std::move(out));
}

// Connections to an application are shared, so a transfer's has its caller's share only while it lasts.
void HttpCalls::share_server(net::HttpStream& server, std::size_t piece_bytes) {
  if (piece_bytes >= kLargePieceBytes) server.set_options(stream_options_for(HttpPeer::Application, share_));
}

void HttpCalls::sent(std::size_t bytes) {
  metrics_->bytes.sent_bytes.add(bytes);
  totals_.sent += bytes;
}

void HttpCalls::received(std::size_t bytes) {
  metrics_->bytes.received_bytes.add(bytes);
  totals_.received += bytes;
}

void HttpCalls::count_retry(bool granted) { worker_.metrics().families().http_retries.with({from_.destination.text(), granted ? "yes" : "no"}).add(); }

void HttpCalls::tally_waiting() {
  for (const auto& call : calls_) tally_if_waiting(*this, *call);
}

Duration HttpCalls::waiting() const {
  Duration longest{};
  for (const auto& call : calls_)
    if (call->status() == 0 && call->has_whole_request()) longest = std::max(longest, worker_.loop().now() - call->record().received_at());
  return longest;
}

void HttpCalls::record(const HttpCall& call, const EndReport& report) {
  const Duration took = call.took();
  count(call, report, took);
  publish(call, report, took);
}

void HttpCalls::count(const HttpCall& call, const EndReport& report, Duration took) {
  const bool given_up = call.status() == 0 && report.reason == ReasonCode::ResetBySource;
  metrics_->count_status(given_up ? kGivenUpStatus : call.status());
  const model::CallResult result = model::classify_call(call_end(*this, call, report.reason, took));
  metrics_->count_call(result);
  if (at_gateway_) worker_.metrics().gateway_request(from_.source.text(), gateway_backend(*this, call, result).text(), {result, took, call.sent(), call.received()});
  if (const auto& api = call.request().api) worker_.api_meter().record(*api, {call.status(), report.reason, took});
  if (!call.trace()) metrics_->seconds.observe(took);
}

void HttpCalls::publish_completed() {
  while (completed_ && completed_->published < completed_->calls.size()) {
    const auto& [call, took] = completed_->calls[completed_->published++];
    publish(*call, {}, took);
  }
}

void HttpCalls::publish(const HttpCall& call, const EndReport& report, Duration took) {
  const model::CallEnd end = call_end(*this, call, report.reason, took);
  const model::CallResult result = model::classify_call(end);
  const auto backend = at_gateway_ ? std::optional(gateway_backend(*this, call, result)) : std::nullopt;
  if (worker_.call_tally().enabled()) tally_call(*this, call, end, result, backend ? &*backend : nullptr);
  log(call, report, took);
  const auto& tracing = worker_.snapshot()->tracing;
  const bool traced = call.trace() && tracing &&
      call.trace()->end({call, from_.source.text(), call.service(), from_.address, report, call.status(), wall_now(), took, worker_.loop().now() - call.current().began}, *tracing->spans);
  if (traced) metrics_->seconds.observe(took, call.trace()->trace_id(), wall_now());
  else if (call.trace()) metrics_->seconds.observe(took);
  if (!worker_.taps().any()) return;
  Taps::Ended ended{from_.direction, from_.source.text(), (backend ? *backend : from_.destination).text(), report, took};
  if (at_gateway_) ended.listener = from_.destination.text();
  const Taps::Request request{call.request().head, call.request().shown_path(), call.status(), call.tries(), call.current().endpoint, call.sent(), call.received(), call.record().response_headers()};
  worker_.taps().show(ended, request, worker_.snapshot()->tokens->token_headers);
}

// Those that failed all have one, once requests have lines at all. Without the query, which may hold secrets.
void HttpCalls::log(const HttpCall& call, const EndReport& report, Duration took) const {
  const InjectedFault* fault = call.fault();
  const std::uint32_t share = log_events_ppm();
  if (share == 0 || (call.status() < 500 && report.reason == ReasonCode::Connected && !fault && !worker_.rng().chance_ppm(share))) return;
  const std::string_view path = call.request().best_path();
  const bool has_parameters = path.find(';') != path.npos;
  static const ApiCall kNoApi;
  const ApiCall& api = call.request().api ? *call.request().api : kNoApi;
  LOG_EVENT("request", {"side", enum_text(side_of(from_.direction))}, {"source", from_.source.text()}, {"destination", from_.destination.text()}, {"client", client_text_},
            {"method", call.request().head.method_text}, {"path", has_parameters ? call.request().shown_path() : path}, {"status", call.status()}, {"took", took}, {"time_left", call.terms().timeout}, {"sent", call.sent()}, {"received", call.received()},
            {"route", call.way() ? std::string_view(call.way()->told) : std::string_view()}, {"endpoint", call.current().endpoint}, {"tries", call.tries()},
            {"reason", enum_text(report.reason)}, {"rule", report.rule}, {"fault", fault ? std::string_view(fault->told) : std::string_view()}, {"authorizer", call.stages().access.external ? call.stages().access.external->told() : std::string()}, {"trace", call.trace() ? call.trace()->trace_id() : trace_id_in(call.request().head.headers)},
            {"span", call.trace() ? call.trace()->span_id() : std::string()}, {"api", api.api}, {"operation", api.operation}, {"consumer", api.consumer});
}

void HttpCalls::publish_after_sends(std::unique_ptr<HttpCall> call, Duration took) {
  if (!completed_) {
    completed_ = make_local<Completed>();
    completed_->owner = this;
    worker_.loop().after_sends(recycled([completed = completed_] {
      if (completed->owner == nullptr) return;
      completed->owner->publish_completed();
      completed->owner->completed_.reset();
    }));
  }
  completed_->calls.emplace_back(std::move(call), took);
}

void HttpCalls::finished(const HttpCall& call, const EndReport& report) {
  const Duration took = call.took();
  count(call, report, took);
  // Later calls are published with an empty report. A traced call reads the clock, and one without a session may destroy this.
  const bool usual = report.reason == ReasonCode::Connected && report.text.empty() && report.rule.empty() && report.endpoint.empty() && !call.trace() && session_ != nullptr;
  if (!usual) publish(call, report, took);
  const bool callers_own = report.reason == ReasonCode::MessageTooLarge || (report.reason == ReasonCode::AnswerTimeout && call.terms().timeout_is_callers && call.has_expired());
  if (call.way() && !call.way()->canaries.empty() && !callers_own) {
    using enum CanaryTally::Instance;
    worker_.canaries().count(*call.way(), call.instances().stands_in() ? Failover : call.instances().has_chosen() ? Intended : None, call_end(*this, call, report.reason, call.took()));
  }
  const ReasonCode outcome = broke_off(report.reason) ? report.reason : call.record().refusal().value_or(report.reason);
  const bool client_limited = outcome == ReasonCode::RateLimited && call_end(*this, call, report.reason, {}).client_limited;  // not a failure of the service
  if (broke_off(outcome) && !is_mirror() && !client_limited)
    worker_.failures().record({from_.direction == Direction::Inbound, from_.source.text(), call.service().text(), outcome},
                              worker_.loop().now());
  if (broke_off(report.reason)) {
    worker_.metrics().families().http_failures.with({direction_name(from_.direction), from_.source.text(), call.service().text(), enum_text(report.reason)}).add();
    LOG_DEBUG("request failed", {"source", from_.source.text()}, {"destination", from_.destination.text()}, {"method", call.request().head.method_text}, {"path", call.request().shown_path()},
              {"reason", enum_text(report.reason)}, {"text", report.text}, {"rule", report.rule}, {"endpoint", report.endpoint});
  }
  CHECK(call.slot() < calls_.size() && calls_[call.slot()].get() == &call);
  calls_.back()->set_slot(call.slot());
  std::swap(calls_[call.slot()], calls_.back());
  if (usual) publish_after_sends(std::move(calls_.back()), took);
  else worker_.loop().defer(recycled([destroyed_later = std::move(calls_.back())] {}));
  calls_.pop_back();
  if (calls_.empty()) on_idle();
  if (session_ != nullptr || !on_end_) return;
  OnEnd done = std::move(on_end_);
  done(report);
}

}  // namespace mesh::proxy
