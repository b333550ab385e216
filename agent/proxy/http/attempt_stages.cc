// The stages that run for each attempt: choose an instance, authorize the request and forward it.
#include <algorithm>

#include "agent/proxy/external_host.h"
#include "agent/proxy/http/client_address.h"
#include "agent/proxy/http/continue_stream.h"
#include "agent/proxy/http/exposed_paths.h"
#include "agent/proxy/http/forwarded.h"
#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/tcp/caller_header.h"
#include "agent/proxy/worker_context.h"
#include "base/telemetry/log.h"
#include "federation/peer_trust.h"
#include "net/http/headers.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

// Headers between agents (docs/internals/formats/http.md). A client's own copies are dropped.
constexpr std::string_view kInstanceHeader = "x-meshd-instance";
constexpr std::string_view kPortHeader = "x-meshd-port";
constexpr std::string_view kSourceHeader = "x-meshd-source";

constexpr std::string_view kNotPassedOn[] = {kInstanceHeader,    kPortHeader,    kSourceHeader,
                                             kReasonHeader,      kRetriesHeader, kPriorityHeader,
                                             net::kTimeoutHeader};

bool stays_here(std::string_view header, bool may_be_mirror, bool to_application) {
  if (!header.starts_with('x') && !header.starts_with('X')) return false;
  const auto is_it = [header](std::string_view name) { return net::equals_ignore_case(header, name); };
  return std::any_of(std::begin(kNotPassedOn), std::end(kNotPassedOn), is_it) ||
         (!may_be_mirror && is_it(kMirrorHeader)) || (to_application && is_it(model::kIdTokenHeader));
}

net::HttpRequest head_to_forward(const StageContext& context, bool to_application) {
  const bool inbound = to_application && context.from.direction == Direction::Inbound;
  const bool may_be_mirror = inbound || context.connection.is_mirror();
  const net::HttpRequest& in = context.request.head;
  net::HttpRequest head{in.method, in.method_text, {}, in.version_minor, in.headers, {}, in.upgrade};
  assign_recycled(head.target, in.target);
  head.headers.remove_if(
      [=](const auto& field) { return stays_here(field.first, may_be_mirror, to_application); });
  if (context.call.deadline() != kNever && in.upgrade.empty())
    tell_time_left(head.headers, context.call.deadline() - context.worker.loop().now());
  return head;
}

net::HttpRequest head_for_application(const StageContext& context) {
  const ProxySnapshot& snapshot = *context.worker.snapshot();
  net::HttpRequest head = head_to_forward(context, /*to_application=*/true);
  drop_payload_headers(*snapshot.tokens, head.headers, context.service().text());
  if (const TokenUse* tokens = context.call.stages().policy.token_use()) tokens->change(head);
  if (!context.instance->host_header.empty()) head.headers.set("host", context.instance->host_header);
  if (context.instance->external)
    use_external_host(*context.instance, context.port, context.from.source, head.headers);
  if (context.instance->is_told_caller && !snapshot.mesh_http.sanitize_client_cert) {
    const RemoteSite* site = snapshot.sites->of(context.from.source);
    tell_caller({snapshot.trust_domain, snapshot.datacenter}, context.from.source, context.service(),
                head.headers, site == nullptr ? nullptr : &site->trust->cluster());
  } else if (snapshot.mesh_http.sanitize_client_cert || context.from.source.is_remote()) {
    drop_client_cert(head.headers);
  }
  return head;
}

Step open_upstream(StageContext& context, net::HttpClientPool& pool, net::HttpRequest&& head) {
  const model::UpstreamSettings* upstream = context.upstream_settings();
  if (upstream != nullptr && upstream->limits && upstream->limits->max_pending_requests && !pool.ready()) {
    auto slot =
        context.take_breaker_slot(BreakerKind::PendingRequests, upstream->limits->max_pending_requests);
    if (!slot.ok()) return context.respond({ReasonCode::UpstreamLimit, slot.error().message, {}});
    context.attempt.waits = std::move(*slot);
  }
  HttpCall& call = context.call;
  context.upstream = pool.request(std::move(head), call.ends(), call.observer());
  for (const auto& filter : call.stages().filters) filter->on_upstream(context.upstream, context);
  return Step::Continue;
}

void report_audit(const StageContext& context, ReasonCode reason, const std::string& rule) {
  context.worker.metrics().audited(context.from.source.text(), context.service(), reason);
  LOG_INFO("request would be denied", {"source", context.from.source.text()},
           {"destination", context.service().text()}, {"method", context.request.head.method_text},
           {"path", context.request.shown_path()}, {"reason", enum_text(reason)}, {"rule", rule});
}

Step select_instance(StageContext& context) {
  const HttpOrigin& from = context.from;
  const RouteStage& route = context.call.stages().route;
  Asked asked{from.destination, from.port, {}, route.hash(), &from.source, context.upstream_settings()};
  if (route.way() != nullptr) asked.targets = route.way()->targets;
  // A route may have sent the request to another service; see pinned_way().
  const auto is_own = [&from](const model::RouteTarget& to) { return to.text() == from.destination; };
  if (from.pinned != model::kAnyInstance && std::ranges::all_of(asked.targets, is_own)) {
    asked.pinned = from.pinned;
    asked.targets = {};
  }
  if (const BoundLogin* login = context.connection.login()) asked.affinities = login->affinities();
  if (!context.instances.next(context.worker.selector(), asked, context.attempt.began))
    return context.respond(context.instances.nobody());
  const MeshEndpoint& endpoint = context.instances.endpoint();
  assign_recycled(context.attempt.endpoint, endpoint.instance_id);
  if (endpoint.local) assign_recycled(context.attempt.instance, endpoint.instance_id);
  context.port = context.instances.port();
  return Step::Continue;
}

// The caller's agent or the listener has already selected the instance.
Step read_selection(StageContext& context) {
  if (context.from.direct) {
    assign_recycled(context.attempt.instance, context.from.direct->instance);
    return Step::Continue;
  }
  const net::HttpHeaders& headers = context.request.head.headers;
  assign_recycled(context.attempt.instance, headers.get(kInstanceHeader).value_or(""));
  if (context.attempt.instance.empty())
    return context.respond({ReasonCode::ProtocolError, "the source agent did not specify an instance", {}});
  context.port = headers.get(kPortHeader).value_or("");
  return Step::Continue;
}

Step resolve_port(StageContext& context) {
  const LocalPort port = select_port(context.instance, context.port, Payload::Http);
  context.address = port.address;
  return port.address != nullptr ? Step::Continue : context.respond(port.failure());
}

std::size_t forwarded_header_bytes(const net::HttpRequest& head) {
  std::size_t bytes = head.target.size();
  for (const auto& [name, value] : head.headers.fields())
    if (!stays_here(name, true, true)) bytes += name.size() + value.size();
  return bytes;
}

Step limit_inbound(StageContext& context) {
  const LocalInstance& instance = *context.instance;
  const model::InboundLimits& limits = instance.limits;
  const net::HttpRequest& head = context.request.head;
  if (limits.headers_kib_max != 0 &&
      forwarded_header_bytes(head) > std::size_t{limits.headers_kib_max} * 1024)
    return context.respond(bad_request(
        fmt::format("the request headers exceed {} KiB (max_request_headers_kb)", limits.headers_kib_max),
        431));
  if (limits.connections_max != 0) {
    // A request to an HTTP/1.1 application occupies a connection, whichever protocol the caller speaks.
    auto slot = protocol_of(instance, context.port) == model::Protocol::Http
                    ? context.worker.take_inbound_slot(instance, context.from.source)
                    : context.connection.share_inbound_slot(instance);
    if (!slot.ok()) return context.respond({ReasonCode::ConnectionLimit, slot.error().message, {}});
    context.attempt.inbound_slot = std::move(*slot);
  }
  if (!head.upgrade.empty()) return Step::Continue;  // it has the timeouts of a connection
  context.attempt.timeout = limits.request_timeout;
  if (limits.idle_timeout != Duration{}) context.call.limit_idle_time(limits.idle_timeout);
  return Step::Continue;
}

Step limit_rate(StageContext& context) {
  if (!context.instance->has_request_limits || context.call.repeats()) return Step::Continue;
  WorkerContext& worker = context.worker;
  const ProxySnapshot& snapshot = *worker.snapshot();
  const std::string& service = context.service();
  const std::optional<std::string> path = rate_limit_path(snapshot, service, context.request);
  if (!path) return context.respond(context.request.reject_path("rate limits"));
  const TokenUse* tokens = context.call.stages().policy.token_use();
  const std::string& caller =
      tokens != nullptr && !tokens->consumer.empty() ? tokens->consumer : context.from.share_holder();
  const auto reject = [&](const std::string& scope, const RequestLimits::Limit& limit, Duration wait) {
    worker.metrics().families().http_rate_limited.with({context.from.source.text(), service}).add();
    OwnAnswer response{.headers = {}, .grpc_status = net::grpc_status_of(Code::Overloaded)};
    response.headers.add("retry-after",
                         std::to_string(std::chrono::ceil<std::chrono::seconds>(wait).count()));
    std::string text = fmt::format("{} {}; {} has used its share", scope, describe(limit), caller);
    return context.respond(answered_with(std::move(response), ReasonCode::RateLimited, std::move(text)));
  };
  const MonoTime now = worker.loop().now();
  if (const auto* limit = find_limit(*snapshot.request_limits, service, *path))
    if (const auto wait = worker.request_rates().take(context.instance->id, *limit, caller, now))
      return reject(context.instance->id + " accepts", *limit, *wait);
  const auto* limit = find_limit(*snapshot.cluster_limits, service, *path);
  if (limit == nullptr) return Step::Continue;
  const auto endpoints = find_endpoints(snapshot, service);
  const auto wait =
      worker.cluster_rates().take(service, *limit, caller, endpoints ? endpoints->here : 1, now);
  return wait ? reject("all instances of " + service + " together accept", *limit, *wait) : Step::Continue;
}

Bytes proxy_protocol_header(const StageContext& context) {
  if (context.instance->proxy_protocol == model::ProxyProtocol::None) return {};
  const HttpOrigin& from = context.from;
  const std::string_view reported = context.request.head.headers.get(kSourceHeader).value_or("");
  const net::Endpoint client =
      from.is_agent() ? net::Endpoint(original_client(reported, from.address, from.source)) : from.address;
  return caller_header(context.instance->proxy_protocol, client, *context.address, from.source.text());
}

Step open_dedicated(StageContext& context, BoundLogin& login, const HttpPools::Agent& connections,
                    net::HttpRequest&& head) {
  if (context.instances.has_chosen()) login.keep_instance(context.instances);
  context.attempt.dedicated = &connections;
  return open_upstream(context, *connections.pool, std::move(head));
}

// Nothing for a caller inside the mesh, whose agent reports a loopback address, or in another site.
std::optional<net::IpAddress> ingress_client_ip(const StageContext& context) {
  const HttpOrigin& from = context.from;
  if (from.outsider) return client_address(*context.worker.snapshot(), from, context.request).ip;
  if (!from.is_agent() || from.source.is_remote()) return std::nullopt;
  const auto client = net::Address::parse(context.request.head.headers.get(kSourceHeader).value_or(""));
  return client.ok() && !client->ip.is_loopback() ? std::optional(client->ip) : std::nullopt;
}

net::HttpClientPool& application_pool(StageContext& context, std::string_view port, const Bytes& greeting) {
  HttpPools& pools = context.worker.http();
  const LocalInstance& instance = *context.instance;
  if (net::HttpClientPool& shared = pools.shared(instance, port, greeting); !shared.full()) return shared;
  if (const auto client = ingress_client_ip(context))
    if (auto* reserve = pools.client_reserve(instance, port, greeting, *client, context.attempt.reserve_slot))
      return *reserve;
  return pools.program(instance, port, greeting, context.from.share_holder());
}

Step forward_to_application(StageContext& context) {
  const LocalInstance& instance = *context.instance;
  assign_recycled(context.attempt.endpoint, context.attempt.instance);
  net::HttpRequest head = head_for_application(context);
  const Authorization* external = context.call.authorization();
  if (external != nullptr && external->service() == instance.service) external->change(head.headers);
  if (const HttpTrace* trace = context.call.trace()) trace->tell(SpanKind::Server, head.headers);
  const Bytes greeting = proxy_protocol_header(context);
  const std::string_view port = context.port.empty() ? std::string_view(instance.main_port) : context.port;
  HttpPools& pools = context.worker.http();
  const bool logs_in = carries_connection_login(head.headers);
  BoundLogin* login = context.connection.login();
  if (login == nullptr && logs_in) login = &context.call.single_use_login();
  const bool needs_continue = !context.call.ends() && head.headers.has_token("expect", "100-continue") &&
                              protocol_of(instance, port) != model::Protocol::Http;
  const auto* dedicated =
      login == nullptr ? nullptr : login->application(pools, instance, port, greeting, logs_in);
  const Step step = dedicated != nullptr
                        ? open_dedicated(context, *login, *dedicated, std::move(head))
                        : open_upstream(context, application_pool(context, port, greeting), std::move(head));
  if (needs_continue && step == Step::Continue)
    context.upstream = std::make_unique<ContinueStream>(context.worker.loop(), std::move(context.upstream),
                                                        context.call.observer());
  return step;
}

Step forward_to_agent(StageContext& context) {
  const ProxySnapshot& snapshot = *context.worker.snapshot();
  const HttpOrigin& from = context.from;
  if (identity_for(snapshot, from.source) == nullptr || snapshot.identities->trust == nullptr)
    return context.respond(
        {ReasonCode::NoIdentity, fmt::format("{} has no certificate yet", from.source), {}});
  const MeshEndpoint& endpoint = context.instances.endpoint();
  net::HttpRequest head = head_to_forward(context, /*to_application=*/false);
  head.headers.add(kInstanceHeader, endpoint.instance_id);
  head.headers.add(kPortHeader, context.instances.port());
  if (!from.address.is_unix()) head.headers.add(kSourceHeader, context.connection.client_text());
  if (const HttpTrace* trace = context.call.trace()) trace->tell(SpanKind::Client, head.headers);
  const auto version =
      head.upgrade.empty() ? net::HttpPoolOptions::Version::Http2 : net::HttpPoolOptions::Version::Http1;
  const auto key = HttpPools::AgentKey::of(from.source, context.service(), endpoint, version);
  HttpPools& pools = context.worker.http();
  BoundLogin* const login = context.connection.login();
  const HttpPools::Agent* const dedicated =
      login == nullptr ? nullptr
                       : login->agent(pools, key, context.instances, carries_connection_login(head.headers));
  const HttpPools::Agent& agent = dedicated != nullptr ? *dedicated : pools.agent(key);
  assign_recycled(context.attempt.endpoint, endpoint.instance_id, agent.location);
  if (dedicated == nullptr) return open_upstream(context, *agent.pool, std::move(head));
  head.headers.add(kReasonHeader, kDedicatedMark);
  return open_dedicated(context, *login, agent, std::move(head));
}

// Also looks up the instance for the later stages.
Step filter_at_destination(StageContext& context) {
  context.instance = context.call.local_instance();
  if (context.instance == nullptr) return Step::Continue;
  Verdict verdict =
      run_filters(FilterPhase::Destination, {*context.worker.snapshot(), context.from, context.request});
  return verdict ? context.respond(std::move(*verdict)) : Step::Continue;
}

Step deliver_locally(StageContext& context) {
  return run_stages(context, resolve_port, limit_inbound, limit_rate, forward_to_application);
}

}  // namespace

Step PolicyStage::operator()(StageContext& context) {
  const model::Decision decision = decide(context, false);
  if (context.may_await_keys && refreshing_ != nullptr) return Step::AwaitKeys;
  const net::HttpRequest& head = context.request.head;
  FlowRequest flow{head.method_text, context.request.path};
  if (head.method == net::HttpMethod::Other) flow.method = model::kOtherMethod;
  if (!context.call.repeats())
    context.worker.admission().count_flow(context.from.source, context.instance, decision, flow);
  return decision.allowed ? Step::Continue : Step::Respond;
}

bool PolicyStage::awaits_keys(WorkerContext& worker) const {
  if (refreshing_ == nullptr || !refreshing_->refresh->pending(worker.loop().now())) return false;
  const auto& providers = worker.snapshot()->tokens->by_name;
  const auto current = providers.find(refreshing_->declared->name);
  return current != providers.end() && current->second == refreshing_;
}

model::Decision PolicyStage::decide(StageContext& context, bool recheck) {
  ProxiedRequest& request = context.request;
  const CallerName& source = context.from.source;
  const ServiceName& service = context.service();
  const bool admitted = admitted_to_ == service.text();
  model::HttpFacts facts = request.facts(source.text());
  if (recheck) facts.path = facts.original_path;
  RequestTokens tokens(context.worker.snapshot()->tokens, context.worker.tokens(), facts,
                       {.has_begun = admitted});
  facts.tokens = &tokens;
  model::Decision decision = context.worker.admission().authorize(source, service, &facts);
  if (state_.update(decision)) report_audit(context, decision.reason, decision.rule);
  if (decision.allowed) {
    if (decision.path == model::Decision::Path::Normalize) request.use_normal_path();
    if (tokens.used_outside_authorization()) request.is_private = true;
    if (!admitted && (tokens.were_asked_for() || !admitted_to_.empty())) {
      admitted_to_ = service;
      token_use_ = tokens.take_use();
    }
  } else if (decision.token) {
    refreshing_ = tokens.refreshing_provider();
    auto challenge = token_answer(*decision.token, {tokens.scheme(), service.text()});
    context.respond({decision.reason, decision.token->text, decision.rule, {}, std::move(challenge)});
  } else {
    auto text = fmt::format("{} may not {} {} on {}", source, facts.method, request.shown_path(), service);
    if (decision.path == model::Decision::Path::Ambiguous)
      text += ", because an application could read this path as one that is not allowed";
    else if (decision.by_request && request.best_path().find(';') != std::string_view::npos)
      text += " with these path parameters";
    context.respond({decision.reason, std::move(text), decision.rule});
  }
  return decision;
}

Step ExternalAuthStage::operator()(StageContext& context) {
  if (context.instance == nullptr || !context.instance->has_authorizer) return Step::Continue;
  if (authorization_ && authorization_->service() == context.service()) return Step::Continue;
  if (context.attempt.beside)
    return context.respond(
        {ReasonCode::NoAuthorizer, "a hedged request cannot wait for external authorization", {}});
  if (context.request.head.headers.get(kNestedQueryHeader))  // they might form a cycle
    return context.respond({ReasonCode::NoAuthorizer, "external authorizers are nested too deeply", {}});
  const auto& authorizers = *context.worker.snapshot()->authorizers;
  const auto* found = authorizers.find(context.service().text());
  if (found == nullptr) return Step::Continue;
  HttpCall& call = context.call;
  if (!context.request.head.headers.get("authorization")) context.request.is_private = true;
  context.request.use_normal_path();
  if (context.request.has_odd_path() && !call.stages().policy.state().overrides_denials()) {
    std::string text =
        fmt::format("invalid path for external authorization: {}", context.request.path_fault());
    return context.respond({ReasonCode::DeniedByAuthorizer, std::move(text), {}});
  }
  Authorization::About about{context.service(), context.from.source.text(), head_for_application(context),
                             call.trace()};
  // After a failover, the previous service's query may still be on the call stack.
  if (authorization_) context.worker.loop().destroy_later(std::move(authorization_));
  authorization_ =
      std::make_unique<Authorization>(context.worker, *found, std::move(about),
                                      [&call, port = std::string(context.port)] { call.resume(port); });
  return Step::Pause;
}

Step ExternalAuthStage::resume(StageContext& context) const {
  context.worker.metrics()
      .families()
      .http_authorized.with({context.service().text(), authorization_->result()})
      .add();
  const AdmissionState state = context.call.stages().policy.state();
  auto denial = authorization_->refusal();
  if (denial && state.audited()) report_audit(context, denial->reason, {});
  if (denial && !state.overrides_denials()) return context.respond(std::move(*denial));
  context.instance = context.call.local_instance();  // the snapshot may have changed during the pause
  return Step::Continue;
}

Step HttpStages::on_attempt(StageContext& context) {
  if (context.from.is_exposed()) return forward_exposed(context);
  if (context.from.direction == Direction::Inbound)
    return run_stages(context, read_selection, filter_at_destination, policy, external_auth, deliver_locally);
  if (select_instance(context) == Step::Respond) return Step::Respond;
  if (!context.instances.endpoint().local) return forward_to_agent(context);
  return run_stages(context, filter_at_destination, policy, external_auth, deliver_locally);
}

Step HttpStages::on_resume(StageContext& context) const {
  return external_auth.resume(context) == Step::Continue ? deliver_locally(context) : Step::Respond;
}

}  // namespace mesh::proxy
