#include "agent/proxy/http/http_calls.h"

#include <algorithm>
#include <charconv>
#include <limits>

#include "agent/proxy/auth/authorization.h"
#include "agent/proxy/tcp/caller_header.h"
#include "agent/proxy/http/forwarded.h"
#include "agent/proxy/http/http_trace.h"
#include "agent/proxy/telemetry/mesh_tax.h"
#include "agent/proxy/http/mirrors.h"
#include "agent/proxy/http/route_actions.h"
#include "agent/proxy/http/slow_answer.h"
#include "agent/proxy/auth/tokens.h"
#include "agent/proxy/worker.h"
#include "base/clock.h"
#include "base/telemetry/log.h"
#include "model/routing/http_match.h"
#include "net/http/grpc_web.h"
#include "net/http/headers.h"
#include "net/http/websocket.h"
#include "net/http2/time_headers.h"
#include "net/rpc/rpc_grpc.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

// What one agent tells another about a request (docs/internals/formats/http.md). Nobody else's are passed on.
constexpr std::string_view kInstanceHeader = "x-meshd-instance";
constexpr std::string_view kPortHeader = "x-meshd-port";
constexpr std::string_view kSourceHeader = "x-meshd-source";

constexpr std::string_view kNotPassedOn[] = {kInstanceHeader, kPortHeader, kSourceHeader, kReasonHeader, kRetriesHeader, kPriorityHeader, net::kTimeoutHeader};
constexpr std::size_t kHeadersAddedUsual = 4;

bool stays_here(std::string_view header, bool may_be_mirror) {
  if (!header.starts_with('x') && !header.starts_with('X')) return false;
  const auto is_it = [header](std::string_view name) { return net::equals_ignore_case(header, name); };
  return std::any_of(std::begin(kNotPassedOn), std::end(kNotPassedOn), is_it) || (!may_be_mirror && is_it(kMirrorHeader));
}

EndReport misdirected(const Outsider& client) {
  return answered_with({.status = 421}, ReasonCode::NoRoute, fmt::format("this connection is for {}; make another one", client.only_host));
}

EndReport odd_path(const HttpCall& call, std::string_view what) { return answered_with({.status = 400}, ReasonCode::NoRoute, fmt::format("{} by path: {}", what, call.path_fault())); }

constexpr Duration kRestMax = seconds(60);  // after a Retry-After
constexpr int kGivenUpStatus = 499;         // as nginx counts clients that did not wait for the answer

// Were HTTP spoken behind an upgrade, also in TLS (RFC 2817), nobody would look at its requests.
bool names_http(std::string_view upgrade) {
  const std::string folded = model::fold_name(upgrade);
  return folded.find("h2") != std::string::npos || folded.find("http") != std::string::npos || folded.find("tls") != std::string::npos;
}

std::string value_of(const net::HttpRequest& head, std::string_view name) { return std::string(head.headers.get(name).value_or("")); }

}  // namespace

HttpCalls::HttpCalls(Worker& worker, From from, OnEnd on_end)
    : worker_(worker),
      from_(std::move(from)),
      on_end_(std::move(on_end)),
      metrics_(worker.metrics().http(from_.direction, from_.source, from_.destination)) {}

HttpCalls::HttpCalls(Worker& worker, From from, std::unique_ptr<net::ByteStream> client, Bytes early, std::shared_ptr<net::StreamShare> share, OnEnd on_end, OnSwitched on_switched)
    : HttpCalls(worker, std::move(from), std::move(on_end)) {
  on_switched_ = std::move(on_switched);
  client->set_options({.write_stall_max = kRelayStallMax, .share = share});
  net::HttpServerOptions options;
  options.http2.share = std::move(share);
  options.http2.idle_time_max = options.http1.idle_time_max;
  if (from_.direction == Direction::Outbound) options.http2.keepalive_interval = kNoPings;
  else options.http2.headers_bytes_max = kAgentHeadersBytesMax;
  session_ = net::serve_http(std::move(client), options, *this, std::move(early));
}

HttpCalls::~HttpCalls() = default;

HttpCall& HttpCalls::add(std::unique_ptr<net::HttpStream> client, net::HttpRequest head, bool ends) {
  auto made = std::make_unique<HttpCall>(*this, std::move(client), std::move(head), ends);
  HttpCall& call = *made;
  if (auto path = model::normal_path(call.head.path()); path.ok()) call.path = std::move(*path);
  call.slot = static_cast<std::uint32_t>(calls_.size());
  calls_.push_back(std::move(made));
  return call;
}

std::vector<HttpCall*> HttpCalls::running() const {
  std::vector<HttpCall*> all;
  for (const auto& call : calls_) all.push_back(call.get());
  return all;
}

void HttpCalls::go_away() {
  ending_ = true;
  for (HttpCall* call : running()) call->go_away();
}

void HttpCalls::hold(MonoTime deadline) {
  if (deadline != kNever) go_away();  // a graceful replacement lets WebSockets drain
  session_->hold(deadline);
}

void HttpCalls::shut_down(MonoTime deadline) {
  go_away();
  session_->shut_down(deadline);
}

void HttpCalls::ask_once(std::unique_ptr<net::HttpStream> client, net::HttpRequest head, bool ends, std::shared_ptr<const model::RouteWay> way, Duration timeout) {
  HttpCall& call = add(std::move(client), std::move(head), ends);
  call.way = std::move(way);
  call.terms.timeout = timeout;
  call.start(nullptr);
}

void HttpCalls::on_request(std::unique_ptr<net::HttpStream> stream, net::HttpRequest head, bool ends) {
  ++totals_.requests;
  if (from_.direction == Direction::Outbound) {
    if (auto last = net::count_forward(head)) return stream->answer(std::move(*last), true);
    if (head.headers.get("host").value_or("").empty()) head.headers.set("host", from_.destination);  // HTTP/1.0; programs want one
  }
  if (names_http(head.upgrade)) head.upgrade.clear();
  if (from_.outsider) forward(*from_.outsider, from_.address.address().ip, head.headers);
  HttpCall& call = add(std::move(stream), std::move(head), ends);
  if (from_.outsider && is_misdirected(*from_.outsider, call.head.headers.get("host").value_or(""))) call.turn_down(misdirected(*from_.outsider));
  if (const auto& tracing = worker_.snapshot()->tracing) call.trace = HttpTrace::begin(from_.direction, call.head.headers, *tracing, worker_.rng());
  route(call);
  const auto service = asked_service(call);
  call.to_grpc = service && call.head.upgrade.empty() && speaks_grpc(*service, from_.port);
  if (call.to_grpc && net::is_grpc_web(call.head)) call.speak_grpc();
  if (call.way && call.way->acts) act(from_, call, worker_);
  auto declared = declared_for(call, service.get());
  call.terms = terms_of(call.head, declared.get(), call.way ? call.way->priority : model::Priority::Normal);
  take_place(call);
  if (declared && (call.terms.retries != 0 || declared->hedge != model::Hedge{}) && !call.refusal) worker_.retries(from_.destination).request();
  call.start(std::move(declared));
}

void HttpCalls::on_closed(const Status& why) {
  OnEnd done = std::move(on_end_);
  if (done) done(why.ok() ? EndReport{} : EndReport{ReasonCode::ResetBySource, why.error().message, {}});
}

// ---- what the caller may have under way ----

// Looked up once for each version of all that is said of callers.
const model::UpstreamSettings* HttpCalls::upstream() {
  const ProxySnapshot& now = *worker_.snapshot();
  if (now.upstreams == upstreams_ || from_.direction == Direction::Inbound) return upstream_.get();
  upstreams_ = now.upstreams;
  upstream_ = find_upstream(now, from_.source, from_.destination);
  if (upstream_ != nullptr && upstream_->limits && breaker_ == nullptr) breaker_ = worker_.breaker(from_.caller.empty() ? from_.source : from_.caller, from_.destination);
  return upstream_.get();
}

void HttpCalls::take_place(HttpCall& call) {
  const model::UpstreamSettings* const now = upstream();
  if (now == nullptr || !now->limits || call.refusal) return;
  std::optional<std::uint32_t> max = now->limits->max_concurrent_requests;
  const bool adapts = now->limits->adaptive && breaker_->allowed() < max.value_or(std::numeric_limits<std::uint32_t>::max());
  if (adapts) max = breaker_->allowed();
  if (max) max = limit_for(call.terms.priority, *max);
  auto place = worker_.take_place(breaker_, adapts ? BreakerKind::AdaptiveRequests : BreakerKind::Requests, max, from_.source, from_.destination);
  if (place.ok()) call.place = std::move(*place);
  else call.turn_down({ReasonCode::UpstreamLimit, place.error().message, {}});
  if (!place.ok() && call.terms.priority != model::Priority::Normal) call.refusal->text += fmt::format(" with {} priority", enum_text(call.terms.priority));
}

void HttpCalls::learn(Duration took, MonoTime now) {
  if (upstream_ && upstream_->limits && upstream_->limits->adaptive) breaker_->answered(took, now);
}

// ---- which instance ----

void HttpCalls::route(HttpCall& call) {
  const auto found = from_.direction == Direction::Outbound ? find_chain(*worker_.snapshot(), from_.destination) : nullptr;
  if (found == nullptr) return;
  const model::HttpFacts facts = call.facts(from_.source);
  const model::RouteChain& chain = found->site_for(facts);
  if (call.has_odd_path() && !chain.has_one_way(facts)) return call.turn_down(odd_path(call, "routes"));
  const auto stick = [&](const std::vector<model::HashPolicy>& policies) {
    if (policies.empty()) return Sticky();
    // Local programs have one address on every host.
    const bool local = from_.address.is_unix() || from_.address.address().ip.is_loopback();
    const std::string client = local ? from_.source + worker_.snapshot()->node_id.text() : from_.address.address().ip.to_string();
    return sticky(policies, facts, client, worker_.rng());
  };
  Sticky sticks = stick(chain.sticky_by());
  const std::uint64_t draw = sticks.number ? (*sticks.number >> 32) % model::RouteChain::kDraws : worker_.rng().below(model::RouteChain::kDraws);
  auto way = chain.way(facts, static_cast<std::uint32_t>(draw));
  if (way->sticky_by != chain.sticky_by()) {  // another service's
    Sticky there = stick(way->sticky_by);
    if (there.set_cookie.empty()) there.set_cookie = std::move(sticks.set_cookie);
    sticks = std::move(there);
  }
  call.go_by(std::move(way), std::move(sticks));
}

std::shared_ptr<const ServiceEndpoints> HttpCalls::asked_service(const HttpCall& call) const {
  if (from_.direction == Direction::Inbound) return nullptr;
  return find_endpoints(*worker_.snapshot(), call.way ? call.way->targets.front().text() : from_.destination);
}

// Null: nobody says anything, or it is said elsewhere.
std::shared_ptr<const model::ServiceHttp> HttpCalls::declared_for(const HttpCall& call, const ServiceEndpoints* service) {
  auto declared = service == nullptr ? nullptr : service->http;
  const auto routed = call.way ? call.way->http : nullptr;
  if (routed == nullptr || declared == nullptr) return routed ? routed : declared;
  auto both = std::make_shared<model::ServiceHttp>(*declared);
  if (routed->timeout != Duration{}) both->timeout = routed->timeout;
  if (routed->retries != 0) both->retries = routed->retries;
  if (routed->retries != 0) both->retry_on = routed->retry_on;
  if (routed->idle_timeout != Duration{}) both->idle_timeout = routed->idle_timeout;
  if (routed->hedge != model::Hedge{}) both->hedge = routed->hedge;
  return both;
}

HttpCalls::Opened HttpCalls::open(HttpCall& call) {
  if (from_.refusal) return *from_.refusal;
  if (call.refusal) return *call.refusal;
  return from_.direction == Direction::Outbound ? choose(call) : ask_named(call);
}

HttpCalls::Opened HttpCalls::choose(HttpCall& call) {
  const Asked asked{from_.destination, from_.port, call.way ? std::span(call.way->targets) : std::span<const model::RouteTarget>(), call.sticky.number, &from_.source, upstream()};
  if (!call.instances.next(worker_, asked, call.current.began)) return call.instances.nobody();
  const MeshEndpoint& endpoint = call.instances.endpoint();
  call.current.endpoint = endpoint.instance_id;
  return endpoint.local ? ask_program(call, endpoint.instance_id, call.instances.port(), from_.address) : ask_agent(call, endpoint);
}

HttpCalls::Opened HttpCalls::ask_agent(HttpCall& call, const MeshEndpoint& endpoint) {
  const ProxySnapshot& now = *worker_.snapshot();
  if (identity_for(now, from_.source) == nullptr || now.identities->trust == nullptr)
    return EndReport{ReasonCode::NoIdentity, fmt::format("{} has no certificate (yet)", from_.source), {}};
  call.current.endpoint = endpoint.mesh.to_string().insert(0, endpoint.instance_id + " at ");
  net::HttpRequest head = head_to_pass(call, is_mirror());
  head.headers.add(std::string(kInstanceHeader), endpoint.instance_id);
  head.headers.add(std::string(kPortHeader), call.instances.port());
  if (!from_.address.is_unix()) head.headers.add(std::string(kSourceHeader), from_.address.to_string());
  if (call.trace) call.trace->tell(SpanKind::Client, head.headers);
  const auto version = call.head.upgrade.empty() ? net::HttpPoolOptions::Version::Http2 : net::HttpPoolOptions::Version::Http1;
  return request(worker_.http().agent({from_.source, service_of(call), endpoint.mesh, version}), std::move(head), call);
}

HttpCalls::Opened HttpCalls::ask_named(HttpCall& call) {
  const std::string instance = value_of(call.head, kInstanceHeader);
  if (instance.empty()) return EndReport{ReasonCode::ProtocolError, "the other agent names no instance", {}};
  const auto told = net::Address::parse(value_of(call.head, kSourceHeader));
  const net::Address client = told.ok() && !told->ip.is_loopback() ? *told : net::Address{from_.address.address().ip, told.ok() ? told->port : std::uint16_t{0}};
  return ask_program(call, instance, value_of(call.head, kPortHeader), client);
}

HttpCalls::Opened HttpCalls::ask_program(HttpCall& call, const std::string& id, const std::string& port, const net::Endpoint& client) {
  call.current.instance = id;
  auto refused = refusal(call);
  const LocalInstance* const instance = instance_here(call);
  if (instance != nullptr) worker_.flows().count(from_.source, service_of(call), call, refused.has_value());
  if (refused) return std::move(*refused);
  if (instance != nullptr && instance->has_authorizer && (!call.authorization || call.authorization->service() != instance->service)) return ask_authorizer(call, *instance, port, client);
  return pass(call, instance, port, client);
}

const LocalInstance* HttpCalls::instance_here(const HttpCall& call) const {
  const LocalInstance* const found = find_instance(*worker_.snapshot(), call.current.instance);
  return found != nullptr && found->service == service_of(call) ? found : nullptr;
}

HttpCalls::Opened HttpCalls::pass(HttpCall& call, const LocalInstance* instance, const std::string& port, const net::Endpoint& client) {
  if (instance == nullptr)
    return EndReport{ReasonCode::InstanceUnknown, "no such instance of the service on this node", {}};
  const net::Endpoint* where = find_dial(*instance, port);
  if (where != nullptr && protocol_of(*instance, port) == model::Protocol::Tcp)
    return EndReport{ReasonCode::PortUnknown, "the port speaks no HTTP here (yet, or any more)", {}};
  if (where == nullptr) return EndReport{ReasonCode::PortUnknown, "the instance has no such port", {}};
  if (instance->has_request_limits && !call.repeats())
    if (auto report = over_rate(call, *instance)) return std::move(*report);
  call.current.endpoint = call.current.instance;
  net::HttpRequest head = head_for_program(call, *instance);
  if (call.authorization && call.authorization->service() == instance->service) call.authorization->change(head.headers);
  if (call.trace) call.trace->tell(SpanKind::Server, head.headers);
  const Bytes greeting = caller_header(instance->proxy_protocol, client, *where, from_.source);
  return request(worker_.http().program(*instance, port.empty() ? instance->main_port : port, greeting, from_.source), std::move(head), call);
}

net::HttpRequest HttpCalls::head_to_pass(const HttpCall& call, bool may_be_mirror) const {
  const net::HttpRequest& came = call.head;
  net::HttpRequest head{came.method, came.method_text, came.target, came.version_minor, {}, {}, came.upgrade};
  head.headers.fields().reserve(came.headers.fields().size() + kHeadersAddedUsual);
  for (const net::HttpHeaders::Field& field : came.headers.fields())
    if (!stays_here(field.first, may_be_mirror)) head.headers.fields().push_back(field);
  if (call.deadline() != kNever && came.upgrade.empty()) tell_time_left(head.headers, call.deadline() - worker_.loop().now());
  return head;
}

net::HttpRequest HttpCalls::head_for_program(const HttpCall& call, const LocalInstance& instance) const {
  net::HttpRequest head = head_to_pass(call, is_mirror() || from_.direction == Direction::Inbound);
  drop_payload_headers(*worker_.snapshot()->tokens, head.headers);
  if (call.by_token) call.by_token->change(head);
  if (instance.is_told_caller) tell_caller({worker_.snapshot()->trust_domain, worker_.snapshot()->datacenter}, from_.source, instance.service, head.headers);
  return head;
}

HttpCalls::Opened HttpCalls::request(net::HttpClientPool& pool, net::HttpRequest head, HttpCall& call) {
  const model::UpstreamSettings* const now = upstream();
  if (now != nullptr && now->limits && now->limits->max_pending_requests && !pool.ready()) {
    auto place = worker_.take_place(breaker_, BreakerKind::PendingRequests, now->limits->max_pending_requests, from_.source, from_.destination);
    if (!place.ok()) return EndReport{ReasonCode::UpstreamLimit, place.error().message, {}};
    call.current.waits = std::move(*place);
  }
  if (!call.fault || call.fault->bytes_per_second == 0) return pool.request(std::move(head), call.ends(), call.observer());
  auto slow = std::make_unique<SlowAnswer>(worker_.loop(), call.fault->bytes_per_second, call.observer());
  slow->answer_of(pool.request(std::move(head), call.ends(), *slow));
  return std::unique_ptr<net::HttpStream>(std::move(slow));
}

// ---- another program that decides ----

HttpCalls::Opened HttpCalls::ask_authorizer(HttpCall& call, const LocalInstance& instance, const std::string& port, const net::Endpoint& client) {
  if (call.current.beside) return EndReport{ReasonCode::NoAuthorizer, "a second try does not wait for it", {}};
  const auto& all = *worker_.snapshot()->authorizers;
  const auto found = all.find(service_of(call));
  if (found == all.end()) return pass(call, &instance, port, client);
  call.use_normal_path();  // who decides and the program read the same one
  if (call.has_odd_path() && !call.granted && !call.audited)
    return EndReport{ReasonCode::DeniedByAuthorizer, fmt::format("it decides by path: {}", call.path_fault()), {}};
  Authorization::About about{service_of(call), from_.source, head_for_program(call, instance), call.trace.get()};
  if (call.authorization) worker_.loop().destroy_later(std::move(call.authorization));  // another service's, which may be calling
  call.authorization = std::make_unique<Authorization>(worker_, found->second, std::move(about), [this, &call, port, client] { authorized(call, port, client); });
  return std::monostate();
}

void HttpCalls::authorized(HttpCall& call, const std::string& port, const net::Endpoint& client) {
  worker_.metrics().families().http_authorized.with({service_of(call), call.authorization->result()}).add();
  auto refused = call.authorization->refusal();
  if (refused && call.audited) note_audit(call, refused->reason, {});
  if (call.audited || call.granted) refused.reset();
  call.go_on(refused ? Opened(std::move(*refused)) : pass(call, instance_here(call), port, client));
}

// ---- policy ----

std::optional<EndReport> HttpCalls::refusal(HttpCall& call) {
  model::HttpFacts facts = call.facts(from_.source);
  RequestTokens tokens(worker_.snapshot()->tokens, worker_.tokens(), facts, {.has_begun = call.admitted_to == service_of(call)});
  facts.tokens = &tokens;
  const model::Decision decision = authorize(*worker_.snapshot(), from_.source, service_of(call), &facts);
  call.granted = decision.granted;
  if (!std::exchange(call.audited, decision.audited()) && call.audited) note_audit(call, decision.reason, decision.rule);
  if (decision.allowed && decision.by_request && call.path.empty())
    return EndReport{ReasonCode::DeniedByDefault, fmt::format("permissions by path: {}", call.path_fault()), decision.rule};
  if (decision.allowed && decision.by_request) call.use_normal_path();
  if (decision.allowed && (tokens.were_asked_for() || !call.admitted_to.empty()) && call.admitted_to != service_of(call)) {
    call.admitted_to = service_of(call);
    call.by_token = tokens.take_use();
  }
  if (decision.allowed) return std::nullopt;
  if (decision.token) return EndReport{decision.reason, decision.token->text, decision.rule, {}, token_answer(*decision.token, {tokens.scheme(), service_of(call)})};
  return EndReport{decision.reason, fmt::format("{} may not {} {} of {}", from_.source, call.head.method_text, call.shown_path(), service_of(call)), decision.rule};
}

void HttpCalls::note_audit(const HttpCall& call, ReasonCode reason, const std::string& rule) {
  worker_.metrics().audited(from_.source, service_of(call), reason);
  LOG_INFO("request would be denied", {"source", from_.source}, {"destination", service_of(call)}, {"method", call.head.method_text},
           {"path", call.shown_path()}, {"reason", enum_text(reason)}, {"rule", rule});
}

std::optional<EndReport> HttpCalls::over_rate(HttpCall& call, const LocalInstance& instance) {
  const ProxySnapshot& snapshot = *worker_.snapshot();
  std::optional<std::string> plain;
  if (has_limits_by_path(*snapshot.request_limits, instance.service) || has_limits_by_path(*snapshot.cluster_limits, instance.service)) {
    call.use_normal_path();
    if (call.has_odd_path() && !(plain = model::with_plain_slashes(call.head.path()))) return odd_path(call, "rate limits");
  }
  const std::string& path = plain ? *plain : call.path;
  const std::string& caller = call.by_token && !call.by_token->consumer.empty() ? call.by_token->consumer : from_.source;
  const MonoTime now = worker_.loop().now();
  if (const auto* limit = find_limit(*snapshot.request_limits, instance.service, path))
    if (const auto wait = worker_.request_rates().take(instance.id, *limit, caller, now)) return too_much({instance.service, caller, *wait}, instance.id + " takes", *limit);
  const auto* limit = find_limit(*snapshot.cluster_limits, instance.service, path);
  if (limit == nullptr) return std::nullopt;
  const auto service = find_endpoints(snapshot, instance.service);
  const auto wait = worker_.cluster_rates().take(instance.service, *limit, caller, service == nullptr ? 1 : service->here, now);
  return wait ? std::optional(too_much({instance.service, caller, *wait}, "all instances of " + instance.service + " together take", *limit)) : std::nullopt;
}

EndReport HttpCalls::too_much(const TooMuch& what, std::string_view who_takes, const RequestLimits::Limit& limit) {
  worker_.metrics().families().http_rate_limited.with({from_.source, what.service}).add();
  OwnAnswer answer{.headers = {}, .grpc_status = net::grpc_status_of(Code::Overloaded)};
  answer.headers.add("retry-after", std::to_string(std::chrono::ceil<std::chrono::seconds>(what.wait).count()));
  return answered_with(std::move(answer), ReasonCode::RateLimited, fmt::format("{} {}; {} has had its part", who_takes, describe(limit), what.caller));
}

void HttpCalls::stop(const EndReport& why) {
  on_end_ = nullptr;
  on_switched_ = nullptr;
  session_.reset();
  for (auto& call : std::exchange(calls_, {})) {
    record(*call, why);
    call->drop();
    worker_.loop().destroy_later(std::move(call));
  }
}

void HttpCalls::recheck() {
  for (HttpCall* call : running())  // without keys nobody can tell; it is looked at again when they come
    if (const auto report = call->current.instance.empty() ? std::nullopt : refusal(*call); report && report->reason != ReasonCode::NoTokenKeys) call->cut({ReasonCode::NoLongerAllowed, "policy changed", report->rule});
}

// ---- what became of it ----

bool HttpCalls::may_try_again(const HttpCall& call) const { return from_.direction == Direction::Outbound && call.instances.may_go_on(worker_.limits().attempts_max); }

// An instance that stalls or dies fails all its requests together, often more than the budget holds. Once it is
// ejected it gets no first attempts but probes, so moving those requests cannot multiply the service's load.
bool HttpCalls::grant_retry(HttpCall& call) {
  const bool stranded = call.tries == 1 && call.instances.chosen().use.ejected();
  const bool granted = stranded || worker_.retries(from_.destination).take(worker_.loop().now());
  worker_.metrics().families().http_retries.with({from_.destination, granted ? "yes" : "no"}).add();
  return granted;
}

void HttpCalls::failed(HttpCall& call, const EndReport& report) {
  if (from_.direction == Direction::Inbound) return;
  worker_.metrics().attempt_failed(from_.destination, report.reason);
  if (!call.instances.has_chosen() || (is_mirror() && was_reached(report.reason))) return;  // its time is not that of the clients
  Candidates& candidates = call.instances.candidates();
  const InstanceUse& use = call.instances.chosen().use;
  const MonoTime now = worker_.loop().now();
  const bool reached = was_reached(report.reason);
  if (report.reason == ReasonCode::AnswerTimeout) learn(now - call.current.asked, now);
  const bool ejected = reached ? candidates.failed_request(use, now - call.current.asked, now) : candidates.failed(use, now - call.current.began, now);
  leave_out(candidates, now);
  if (!ejected) return;
  worker_.metrics().ejected(from_.destination, reached ? "failures" : "unreachable");
  LOG_INFO("an instance that does not answer is left out for a while", {"destination", from_.destination}, {"endpoint", call.current.endpoint},
           {"reason", enum_text(report.reason)}, {"text", report.text});
}

void HttpCalls::answered(HttpCall& call) {
  const MonoTime now = call.current.answered = worker_.loop().now();
  if (!call.instances.has_chosen()) return;
  Candidates& candidates = call.instances.candidates();
  (void)candidates.answered(call.instances.chosen().use, now - call.current.asked, now);
  learn(now - call.current.asked, now);
  leave_out(candidates, now);
}

void HttpCalls::pass_on(HttpCall& call, net::HttpHeaders& answer) {
  std::optional<TimeShares> there;
  if (call.current.instance.empty()) {  // another agent answers
    there = parse_times(answer.get(net::kTimesHeader).value_or(""));
    answer.remove(net::kTimesHeader);
  }
  if (worker_.taps().any_for_headers()) call.answer_headers = std::make_unique<net::HttpHeaders>(answer);
  if (!call.went_at_once() || is_mirror() || (!there && call.current.instance.empty())) return;
  const TimeShares shares = split_time({call.received_at(), call.current.asked, worker_.loop().turn_began(), call.current.answered}, there);
  if (from_.direction == Direction::Inbound) return answer.add(std::string(net::kTimesHeader), times_text(shares));
  metrics_->observe(shares);
}

void HttpCalls::given_up(HttpCall& call) {
  if (!call.instances.has_chosen() || is_mirror()) return;
  const MonoTime now = worker_.loop().now();
  Candidates::waited(call.instances.chosen().use, now - call.current.asked, now);
  learn(now - call.current.asked, now);
}

void HttpCalls::leave_out(Candidates& candidates, MonoTime now) {
  for (const Candidates::Ejected& one : candidates.compare(now)) {
    worker_.metrics().ejected(from_.destination, "outlier");
    LOG_INFO("an instance that does worse than the others is left out for a while", {"destination", from_.destination}, {"endpoint", one.instance_id}, {"text", one.why});
  }
}

// In seconds; a date is ignored (RFC 9110 section 10.2.3).
void HttpCalls::heed_retry_after(HttpCall& call, const net::HttpHeaders& headers) {
  const auto text = headers.get("retry-after");
  std::uint32_t after = 0;
  if (!text || !call.instances.has_chosen() || std::from_chars(text->data(), text->data() + text->size(), after).ec != std::errc()) return;
  Candidates::rest(call.instances.chosen().use, worker_.loop().now() + std::min<Duration>(seconds(after), kRestMax));
}

void HttpCalls::switched(HttpCall& call, net::HttpConnection client, net::HttpConnection server) {
  answered(call);
  record(call, {});
  Switched out{std::move(client), std::move(server), service_of(call), call.current.instance, {call.head.method_text, call.path, {}, std::string(call.head.query())}, {}, {}, std::move(call.instances.chosen().use), std::move(call.place)};
  out.websocket = net::is_websocket(call.head);
  if (from_.direction == Direction::Outbound && out.instance.empty())
    out.peer = worker_.http().peer({from_.source, out.service, call.instances.endpoint().mesh, net::HttpPoolOptions::Version::Http1});
  for (const auto& [name, value] : call.head.headers.fields()) out.request.headers.insert(out.request.headers.end(), {name, value});
  out.request.headers.insert(out.request.headers.end(), {"upgrade", call.head.upgrade});
  if (const LocalInstance* instance = find_instance(*worker_.snapshot(), call.current.instance)) out.timeouts = instance->timeouts;
  OnSwitched done = std::move(on_switched_);
  done(std::move(out));
}

void HttpCalls::sent(std::size_t bytes) {
  metrics_->bytes.sent_bytes.add(bytes);
  totals_.sent += bytes;
}

void HttpCalls::received(std::size_t bytes) {
  metrics_->bytes.received_bytes.add(bytes);
  totals_.received += bytes;
}

void HttpCalls::record(const HttpCall& call, const EndReport& report) {
  const MonoTime now = worker_.loop().now();
  const Duration took = call.took();
  const bool given_up = call.status() == 0 && report.reason == ReasonCode::ResetBySource;
  metrics_->count_status(given_up ? kGivenUpStatus : call.status());
  log(call, report, took);
  const auto& tracing = worker_.snapshot()->tracing;
  const bool traced = call.trace && tracing &&
      call.trace->end({call, from_.source, service_of(call), from_.address, report, call.status(), wall_now(), took, now - call.current.began}, *tracing->spans);
  if (traced) metrics_->seconds.observe(took, call.trace->trace_id(), wall_now());
  else metrics_->seconds.observe(took);
  if (worker_.taps().any()) worker_.taps().show({from_.direction, from_.source, from_.destination, report, took}, call, worker_.snapshot()->tokens->token_headers);
}

void HttpCalls::count_grpc(HttpCall& call, int status) {
  metrics_->count_grpc(status);
  call.grpc_status = status;
}

// Those that failed all have one, once requests have lines at all. Without the query, which may hold secrets.
void HttpCalls::log(const HttpCall& call, const EndReport& report, Duration took) const {
  const std::uint32_t share = log_events_ppm();
  if (share == 0 || (call.status() < 500 && report.reason == ReasonCode::Connected && !call.fault && !worker_.rng().chance_ppm(share))) return;
  LOG_EVENT("request", {"side", enum_text(side_of(from_.direction))}, {"source", from_.source}, {"destination", from_.destination}, {"client", from_.address.to_string()},
            {"method", call.head.method_text}, {"path", call.shown_path()}, {"status", call.status()}, {"took", took}, {"time_left", call.terms.timeout}, {"sent", call.sent}, {"received", call.received},
            {"route", call.way ? std::string_view(call.way->told) : std::string_view()}, {"endpoint", call.current.endpoint}, {"tries", call.tries},
            {"reason", enum_text(report.reason)}, {"rule", report.rule}, {"fault", call.fault ? std::string_view(call.fault->told) : std::string_view()}, {"authorizer", call.authorization ? call.authorization->told() : std::string()}, {"trace", call.trace ? call.trace->trace_id() : trace_id_in(call.head.headers)},
            {"span", call.trace ? call.trace->span_id() : std::string()});
}

// The other host's agent has its own span of a try there.
void HttpCalls::try_ended(HttpCall& call, const EndReport& why) {
  const auto& tracing = worker_.snapshot()->tracing;
  const MonoTime now = worker_.loop().now();
  if (call.trace && tracing && !call.current.instance.empty())
    call.trace->end_try({call, from_.source, service_of(call), from_.address, why, 0, wall_now(), now - call.arrived_at(), now - call.current.began}, *tracing->spans, worker_.rng());
  call.current.instance.clear();
}

void HttpCalls::finished(HttpCall& call, const EndReport& report) {
  record(call, report);
  const bool callers_own = report.reason == ReasonCode::MessageTooLarge || (report.reason == ReasonCode::AnswerTimeout && call.terms.timeout_is_callers && worker_.loop().now() >= call.deadline());
  if (call.way && !call.way->canaries.empty() && !callers_own) worker_.canaries().count(call, report.reason, call.took());
  const ReasonCode outcome = broke_off(report.reason) ? report.reason : call.refused.value_or(report.reason);
  if (broke_off(outcome) && !is_mirror())
    worker_.failures().record({from_.direction == Direction::Inbound, from_.source, service_of(call), outcome},
                              worker_.loop().now());
  if (broke_off(report.reason)) {
    worker_.metrics().families().http_failures.with({direction_name(from_.direction), from_.source, service_of(call), enum_text(report.reason)}).add();
    LOG_DEBUG("request not answered", {"source", from_.source}, {"destination", from_.destination}, {"method", call.head.method_text}, {"path", call.shown_path()},
              {"reason", enum_text(report.reason)}, {"text", report.text}, {"rule", report.rule}, {"endpoint", report.endpoint});
  }
  CHECK(call.slot < calls_.size() && calls_[call.slot].get() == &call);
  calls_.back()->slot = call.slot;
  std::swap(calls_[call.slot], calls_.back());
  worker_.loop().destroy_later(std::move(calls_.back()));
  calls_.pop_back();
  if (session_ != nullptr || !on_end_) return;
  OnEnd done = std::move(on_end_);
  done(report);
}

}  // namespace mesh::proxy
