// The stages that run once, when a request arrives.
#include "agent/proxy/balancing/instance_route.h"
#include "agent/proxy/http/client_address.h"
#include "agent/proxy/http/forwarded.h"
#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/worker_context.h"
#include "base/mutant.h"
#include "model/routing/routed_path.h"
#include "net/http/grpc_web.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

Step check_ingress(StageContext& context) {
  const Outsider* client = context.from.outsider.get();
  if (client == nullptr) return Step::Continue;
  prepare_ingress(*context.worker.snapshot(), context.from, context.request);
  if (!is_misdirected(*client, context.request.head.headers.get("host").value_or(""))) return Step::Continue;
  std::string text = fmt::format("this connection is for {}; open a new connection", client->only_host);
  return context.respond(bad_request(std::move(text), 421));
}

// The client of a direct port is a mesh caller, which may be a proxy. It must not speak for an agent.
void sanitize_direct(StageContext& context) {
  net::HttpHeaders& headers = context.request.head.headers;
  if (headers.get("host").value_or("").empty()) headers.set("host", context.from.destination.text());
  if (context.from.is_exposed()) return forward({}, context.from.address.address().ip, headers);
  Outsider client;
  client.is_proxy = true;
  drop_forwarding(client, headers);
}

// A caller's agent of release 0.2.0 or earlier shares its connections among clients, and sends no mark.
void bind_login(StageContext& context) {
  const net::HttpHeaders& headers = context.request.head.headers;
  if (!carries_connection_login(headers)) return;
  if (!context.from.is_agent() || headers.get(kReasonHeader) == kDedicatedMark)
    context.connection.bind_login(context.call.has_own_connection());
}

Sticky hash_request(StageContext& context, const std::vector<model::HashPolicy>& policies,
                    const model::HttpFacts& facts) {
  if (policies.empty()) return {};
  const ProxySnapshot& snapshot = *context.worker.snapshot();
  const net::Address address = client_address(snapshot, context.from, context.request);
  const std::string client = sticky_client(snapshot, context.from.source, address);
  return sticky(policies, facts, client, context.worker.rng());
}

Step apply_filters(FilterPhase phase, StageContext& context, FilterChain& chain,
                   const ServiceSettings* settings) {
  const ProxySnapshot& snapshot = *context.worker.snapshot();
  Verdict verdict = run_filters(phase, {snapshot, context.from, context.request, &chain, context.call.way(),
                                        settings, &context.worker});
  if (verdict && !context.response) context.respond(std::move(*verdict));
  return context.response ? Step::Respond : Step::Continue;
}

Step start_filters(StageContext& context, const FilterChain& chain) {
  for (const auto& filter : chain)
    if (Verdict verdict = filter->on_start(context)) return context.respond(std::move(*verdict));
  return Step::Continue;
}

Step credit_retry_budget(StageContext& context) {
  const model::ServiceHttp* declared = context.call.stages().settings.get().http.get();
  if (declared != nullptr && (context.call.terms().retries != 0 || declared->hedge != model::Hedge{}))
    context.worker.selector().retries(context.from.destination).request();
  return Step::Continue;
}

// The first target's instances declare the request's timeout, retries and gRPC settings.
std::optional<std::string> unloaded_first_target(const StageContext& context, const model::RouteWay* way) {
  const auto if_unloaded = [&context](const std::string& service) {
    return is_loaded(*context.worker.snapshot(), service) ? std::nullopt : std::optional(service);
  };
  if (way == nullptr) return if_unloaded(context.from.destination);
  if (way->acts && answers_itself(*way->acts)) return std::nullopt;
  const model::RouteTarget& first = way->targets.front();
  return first.datacenter.empty() ? if_unloaded(first.service) : if_unloaded(first.key().text());
}

}  // namespace

std::optional<std::string> awaited_regexes(const StageContext& context) {
  const ProxySnapshot& snapshot = *context.worker.snapshot();
  if (snapshot.compiling == nullptr || context.from.is_exposed()) return std::nullopt;
  const std::string& destination = context.from.destination.text();
  for (const std::string& service : {destination, std::string(model::kAnyService)})
    if (is_compiling(snapshot, service)) return service;
  // Teams share a gateway's chain, NAME:PORT, so a request waits only if it reaches such a rule.
  std::string gateway = destination.substr(0, destination.rfind(':'));
  const auto chain = find_chain(snapshot, destination);
  if (chain == nullptr || !is_compiling(snapshot, gateway)) return std::nullopt;
  const model::HttpFacts facts = context.request.facts(context.from.source.text());
  for (const model::RouteChain::Rule& rule : chain->site_for(facts, context.request.https).rules()) {
    if (rule.matcher != nullptr && !rule.matcher->is_compiled()) return gateway;
    if (rule.matches(facts)) break;
  }
  return std::nullopt;
}

Step TraceStage::operator()(StageContext& context) {
  if (const auto& tracing = context.worker.snapshot()->tracing)
    trace_ = HttpTrace::begin(context.from.direction, context.request.head.headers, *tracing,
                              context.worker.rng());
  return Step::Continue;
}

Step RouteStage::operator()(StageContext& context) {
  const ProxySnapshot& snapshot = *context.worker.snapshot();
  const HttpOrigin& from = context.from;
  const auto* guarded =
      from.outsider ? find_guarded_chain(snapshot, from.source.text(), from.destination) : nullptr;
  const model::RouteChain* found =
      guarded != nullptr && guarded->http ? guarded->http.get() : borrow_chain(snapshot, from.destination);
  if (found == nullptr) return Step::Continue;
  ProxiedRequest& request = context.request;
  const model::HttpFacts facts = request.facts(context.from.source.text());
  const model::RouteChain& chain = found->site_for(facts, request.https);
  const model::RouteChain::Rule& rule = chain.rule_for(facts);
  const auto& policies = rule.sticky_by.empty() ? chain.sticky_by() : rule.sticky_by;
  sticky_ = hash_request(context, policies, facts);
  constexpr auto kDraws = model::RouteChain::kDraws;
  auto draw = sticky_.number ? (*sticky_.number >> 32) % kDraws : context.worker.rng().below(kDraws);
  if (BoundLogin* login = context.connection.login()) draw = login->keep_draw(draw);
  auto way = context.worker.references().to(rule.way(static_cast<std::uint32_t>(draw)));
  if (context.from.pinned != model::kAnyInstance)
    if (auto pinned = pinned_way(rule, context.from.destination)) way = std::move(pinned);
  const auto path = model::routed_path(chain, *way, facts);
  if (!path.ok() && path.error().code == Code::Invalid) return context.respond(request.reject_path("routes"));
  way_ = std::move(way);
  if (way_->sticky_by != policies) {  // the target service has its own hash policies
    Sticky target = hash_request(context, way_->sticky_by, facts);
    if (target.set_cookie.empty()) target.set_cookie = std::move(sticky_.set_cookie);
    sticky_ = std::move(target);
  }
  if (path.ok() && *path) request.set_path(**path);
  return path.ok() ? Step::Continue : context.respond({ReasonCode::NoRoute, path.error().message, {}});
}

Step SettingsStage::operator()(StageContext& context) {
  const net::HttpRequest& head = context.request.head;
  const model::RouteWay* way = context.call.way();
  if (context.from.direction == Direction::Outbound) {  // the caller's agent enforces these
    WorkerContext& worker = context.worker;
    settings_ = service_settings(*worker.snapshot(), context.from, way, head, &worker.references());
    if (settings_.grpc_port && net::is_grpc_web(head)) context.call.speak_grpc();
  }
  terms_ = terms_of(head, settings_.http.get(), way != nullptr ? way->priority : model::Priority::Normal);
  return Step::Continue;
}

const model::UpstreamSettings* StageContext::upstream_settings() const {
  const model::RouteWay* way = call.way();
  return way != nullptr && way->upstream != nullptr ? way->upstream.get() : connection.upstream();
}

// A gateway's limits apply to all clients and listeners of a service together.
Result<BreakerPlace> StageContext::take_breaker_slot(BreakerKind kind,
                                                     std::optional<std::uint32_t> max) const {
  const model::RouteWay* way = call.way();
  const std::string& caller = from.source.text();
  if (!max || way == nullptr || way->upstream == nullptr)
    return worker.take_place(connection.breaker(), kind, max, caller, from.destination,
                             BreakerOwner::ServiceDefaults);
  const std::string& backend = way->upstream->name;
  return worker.take_place(worker.breaker({caller, backend}), kind, max, caller, backend,
                           BreakerOwner::Gateway);
}

Step BreakerStage::operator()(StageContext& context) {
  const model::UpstreamSettings* upstream = context.upstream_settings();
  if (upstream == nullptr || !upstream->limits) return Step::Continue;
  const auto& breaker = context.connection.breaker();
  const model::Priority priority = context.call.terms().priority;
  std::optional<std::uint32_t> max = upstream->limits->max_concurrent_requests;
  const bool adaptive = upstream->limits->adaptive && breaker->allowed() < max.value_or(UINT32_MAX);
  if (adaptive) max = breaker->allowed();
  if (max) max = limit_for(priority, *max);
  const BreakerKind kind = adaptive ? BreakerKind::AdaptiveRequests : BreakerKind::Requests;
  auto slot = context.take_breaker_slot(kind, max);
  if (slot.ok()) {
    if (!MESH_MUTANT(ProxyBreakerSlotDropped)) slot_ = std::move(*slot);
    return Step::Continue;
  }
  std::string text = slot.error().message;
  if (priority != model::Priority::Normal) text += fmt::format(" with {} priority", enum_text(priority));
  return context.respond({ReasonCode::UpstreamLimit, std::move(text), {}});
}

// The stages up to `settings` run even after one has responded: a rejection is also traced, logged and
// encoded for gRPC-Web.
std::optional<std::string> HttpStages::on_arrival(StageContext& context) {
  const bool outbound = context.from.direction == Direction::Outbound;
  // A person is outside the mesh, and could claim to be localhost in X-Forwarded-For.
  if (outbound && context.from.source.is_person())
    drop_forwarding({}, context.request.head.headers);
  else if (outbound)
    check_ingress(context);
  else if (context.from.direct)
    sanitize_direct(context);
  if (context.from.is_exposed()) return std::nullopt;
  trace(context);
  bind_login(context);
  if (!outbound) return std::nullopt;
  route(context);
  apply_filters(FilterPhase::Route, context, filters, nullptr);
  return context.response ? std::nullopt : unloaded_first_target(context, route.way());
}

bool HttpStages::on_routed(StageContext& context) {
  settings(context);
  if (context.from.direction == Direction::Inbound) return false;
  if (context.response) {
    // A contract's errors describe the API, so the login before it first verifies a bearer token.
    if (context.response->reason == ReasonCode::InvalidRequest && context.request.login &&
        start_filters(context, filters) == Step::Respond)
      context.request.api = nullptr;
    return false;
  }
  apply_filters(FilterPhase::Service, context, filters, &settings.get());
  // A route's redirect or direct response is subject to the earlier filters, like an application's.
  if (context.response && context.response->reason != ReasonCode::Connected) return false;
  return start_filters(context, filters) == Step::Continue;
}

void HttpStages::on_accepted(StageContext& context) { run_stages(context, breaker, credit_retry_budget); }

}  // namespace mesh::proxy
