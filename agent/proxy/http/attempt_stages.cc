// The stages that run for each attempt: choose an instance, authorize the request and forward it.
#include <algorithm>

#include "agent/proxy/balancing/unproven.h"
#include "agent/proxy/http/client_address.h"
#include "agent/proxy/http/continue_stream.h"
#include "agent/proxy/http/exposed_paths.h"
#include "agent/proxy/http/external_host.h"
#include "agent/proxy/http/forwarded.h"
#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/http/local_response.h"
#include "agent/proxy/transport/caller_header.h"
#include "agent/proxy/worker_context.h"
#include "base/mutant.h"
#include "federation/peer_trust.h"
#include "net/http/headers.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

// Headers between agents (docs/internals/formats/http.md). A client's own copies are dropped.
constexpr std::string_view kInstanceHeader = "x-meshd-instance";
constexpr std::string_view kPortHeader = "x-meshd-port";
constexpr std::string_view kSourceHeader = "x-meshd-source";
// A value of kPriorityHeader, because every release removes that header and ignores an unknown value.
constexpr std::string_view kReliesOnChecksMark = "checked";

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
    tell_time_left(head.headers, MESH_MUTANT(ProxyFullTimeoutForwarded)
                                     ? context.call.terms().timeout
                                     : context.call.deadline() - context.worker.loop().now());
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

}  // namespace

Asked selection_of(const StageContext& context) {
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
  return asked;
}

std::optional<net::IpAddress> ingress_client_ip(const StageContext& context) {
  const HttpOrigin& from = context.from;
  if (from.outsider) return client_address(*context.worker.snapshot(), from, context.request).ip;
  if (!from.is_agent() || from.source.is_remote()) return std::nullopt;
  const auto client = net::Address::parse(context.request.head.headers.get(kSourceHeader).value_or(""));
  return client.ok() && !client->ip.is_loopback() ? std::optional(client->ip) : std::nullopt;
}

namespace {

Step select_instance(StageContext& context) {
  if (!context.instances.next(context.worker.selector(), selection_of(context), context.attempt.began))
    return context.respond(context.instances.nobody());
  if (context.from.outsider)
    context.worker.note_call(outside_call(model::CallKind::Request, context.from.source));
  const MeshEndpoint& endpoint = context.instances.endpoint();
  assign_recycled(context.attempt.endpoint, endpoint.instance_id);
  if (endpoint.local) assign_recycled(context.attempt.instance, endpoint.instance_id);
  context.port = context.instances.port();
  return Step::Continue;
}

// The response is not sent: HttpCall waits, and repeats the attempt.
Step check_reported_client(StageContext& context) {
  HttpStages::CallerWait& wait = context.call.stages().caller_wait;
  const LocalInstance* instance = context.call.local_instance();
  if (wait != HttpStages::CallerWait::None || instance == nullptr || !instance->client_ip ||
      reported_client(*context.worker.snapshot(), reported_call(context)))
    return Step::Continue;
  wait = HttpStages::CallerWait::Due;
  return context.respond({ReasonCode::ServiceNotLoaded, "the caller's instances are not loaded", {}});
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
  return context.worker.snapshot()->callers == nullptr ? Step::Continue : check_reported_client(context);
}

ClientIp client_ip_of(const StageContext& context) {
  const HttpOrigin& from = context.from;
  const ProxySnapshot& snapshot = *context.worker.snapshot();
  if (from.source.is_person()) return person_client(from.source);
  if (from.is_agent()) return reported_client(snapshot, reported_call(context)).value_or(ClientIp{});
  if (from.outsider || from.direct) return connected_client(from.address);
  return local_client(snapshot, from.address, from.container_ip);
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
  context.attempt.bound_to_client = &login == context.connection.login();
  return open_upstream(context, *connections.pool, std::move(head));
}

net::HttpClientPool& application_pool(StageContext& context, std::string_view port, const Bytes& greeting) {
  HttpPools& pools = context.worker.http();
  const LocalInstance& instance = *context.instance;
  if (net::HttpClientPool& shared = pools.shared(instance, port, greeting); !shared.full()) return shared;
  if (const auto client = ingress_client_ip(context))
    if (auto* reserve = pools.client_reserve(instance, port, greeting, *client, context.attempt.reserve_slot))
      return *reserve;
  net::HttpClientPool& own = pools.own(instance, port, greeting, context.from.share_holder());
  if (context.from.direction == Direction::Outbound && context.call.has_own_connection()) return own;
  // Unlike a client's own connection, a stream has not been counted yet.
  context.attempt.reserve_slot =
      context.worker.admission().try_enter({context.from.share_holder(), instance.service});
  const bool few = own.connections() + own.connections_opening() < kCallersOwnConnectionsMax;
  return context.attempt.reserve_slot || few ? own : pools.shared(instance, port, greeting);
}

bool source_relies_on_checks(const StageContext& context) {
  if (context.instances.has_chosen()) return context.instances.relies_on_checks();
  return context.from.is_agent() && context.request.head.headers.get(kPriorityHeader) == kReliesOnChecksMark;
}

// Counts a request's own connection to the application against the caller's budget. False if that is used up.
bool count_own_connection(StageContext& context, const LocalInstance& instance) {
  if (!context.from.is_agent() && context.call.has_own_connection())
    return true;  // counted with the client's
  context.attempt.reserve_slot =
      context.worker.admission().try_enter({context.from.share_holder(), instance.service});
  return static_cast<bool>(context.attempt.reserve_slot);
}

Step forward_to_application(StageContext& context) {
  const LocalInstance& instance = *context.instance;
  if (instance.unproven && source_relies_on_checks(context)) return context.respond(unproven_instance());
  context.worker.note_call(
      {model::CallKind::Request, instance.id, context.from.source.text(), context.from.node_id});
  assign_recycled(context.attempt.endpoint, context.attempt.instance);
  net::HttpRequest head = head_for_application(context);
  HttpStages& stages = context.call.stages();
  for (const auto& filter : stages.filters) filter->change_application_headers(head.headers);
  if (const HttpTrace* trace = context.call.trace()) trace->tell(SpanKind::Server, head.headers);
  const Bytes greeting = proxy_protocol_header(context);
  const std::string_view port = context.port.empty() ? std::string_view(instance.main_port) : context.port;
  HttpPools& pools = context.worker.http();
  // An HTTP/1.1 pool closes single-use connections itself, but an HTTP/2 pool would multiplex.
  const bool isolated =
      instance.single_use_connections && protocol_of(instance, port) != model::Protocol::Http;
  if (isolated && !count_own_connection(context, instance))
    return context.respond(
        {ReasonCode::Overloaded, "the caller has too many connections to the application", {}});
  const bool dedicates = isolated || carries_connection_login(head.headers);
  BoundLogin* login = context.connection.login();
  if (login == nullptr && dedicates) {
    if (!stages.single_use_login) stages.single_use_login = std::make_unique<BoundLogin>(false, [] {});
    login = stages.single_use_login.get();
  }
  const bool needs_continue = !context.call.ends() && head.headers.has_token("expect", "100-continue") &&
                              protocol_of(instance, port) != model::Protocol::Http;
  const bool shows_client = instance.client_ip || context.from.source.is_person();
  const auto* dedicated =
      login == nullptr ? nullptr
                       : login->application(pools, instance, port, greeting,
                                            shows_client ? client_ip_of(context) : ClientIp{}, dedicates);
  const Step step =
      dedicated != nullptr ? open_dedicated(context, *login, *dedicated, std::move(head))
      : shows_client
          ? open_for_client(context, instance, port, greeting, client_ip_of(context), std::move(head))
          : open_upstream(context, application_pool(context, port, greeting), std::move(head));
  if (needs_continue && step == Step::Continue)
    context.upstream = std::make_unique<ContinueStream>(context.worker.loop(), std::move(context.upstream),
                                                        context.call.observer());
  return step;
}

// An open gRPC stream can outgrow its replay buffer while it is being returned, so that is risked only if
// another instance could take it.
bool destination_should_wait(const StageContext& context) {
  if (context.instances.has_returned()) return true;
  return !context.call.ends() && is_grpc_call(context.request.head) &&
         !context.instances.has_other(context.worker.selector(), selection_of(context),
                                      context.attempt.began);
}

Step forward_to_agent(StageContext& context) {
  const ProxySnapshot& snapshot = *context.worker.snapshot();
  const HttpOrigin& from = context.from;
  if (!has_identity(snapshot, from.source) || snapshot.identities->trust == nullptr)
    return context.respond(
        {ReasonCode::NoIdentity, fmt::format("{} has no certificate yet", from.source), {}});
  const MeshEndpoint& endpoint = context.instances.endpoint();
  net::HttpRequest head = head_to_forward(context, /*to_application=*/false);
  head.headers.add(kInstanceHeader, endpoint.instance_id);
  if (!context.instances.port().empty()) head.headers.add(kPortHeader, context.instances.port());
  if (destination_should_wait(context)) head.headers.add(kRetriesHeader, "0");
  if (context.instances.relies_on_checks()) head.headers.add(kPriorityHeader, kReliesOnChecksMark);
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
  if (dedicated != nullptr) head.headers.add(kReasonHeader, kDedicatedMark);
  if (context.request.has_session)
    head.headers.add(kSessionHeader, context.request.head.headers.get(kSessionHeader).value_or(""));
  if (dedicated == nullptr) return open_upstream(context, *agent.pool, std::move(head));
  return open_dedicated(context, *login, agent, std::move(head));
}

}  // namespace

ReportedCall reported_call(const StageContext& context) {
  const HttpOrigin& from = context.from;
  return {from.source, from.node_id, from.address.address().ip,
          context.request.head.headers.get(kSourceHeader).value_or("")};
}

// There can be any number of addresses, so their connections count against the caller's budget. An HTTP/1.1
// request occupies a connection, and an HTTP/2 request may open one.
Step open_for_client(StageContext& context, const LocalInstance& instance, std::string_view port,
                     const Bytes& greeting, const ClientIp& client, net::HttpRequest&& head) {
  net::HttpClientPool& pool = context.worker.http().for_client(instance, port, greeting, client);
  const bool occupies = protocol_of(instance, port) == model::Protocol::Http || !pool.ready();
  if (occupies && !count_own_connection(context, instance) && !pool.ready())
    return context.respond(
        {ReasonCode::Overloaded, "the caller has too many connections to the application", {}});
  return open_upstream(context, pool, std::move(head));
}

net::HttpRequest head_for_application(const StageContext& context) {
  const ProxySnapshot& snapshot = *context.worker.snapshot();
  net::HttpRequest head = head_to_forward(context, /*to_application=*/true);
  drop_payload_headers(*snapshot.tokens, head.headers, context.service().text());
  if (const TokenUse* tokens = context.call.stages().access.token_use.get()) tokens->change(head);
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

Step HttpStages::on_attempt(StageContext& context) {
  if (context.from.is_exposed()) return forward_exposed(context);
  const bool inbound = context.from.direction == Direction::Inbound;
  if ((inbound ? read_selection(context) : select_instance(context)) == Step::Respond) return Step::Respond;
  destination.on_selected(context);
  if (!inbound && !context.instances.endpoint().local) return forward_to_agent(context);
  return run_stages(context, destination, forward_to_application);
}

Step HttpStages::on_resume(StageContext& context, std::size_t next) {
  const Step step = destination.resume(context, next);
  return step == Step::Continue ? forward_to_application(context) : step;
}

}  // namespace mesh::proxy
