// The stages that run once, when a request arrives. ActionStage is in route_actions.cc.
#include "agent/proxy/balancing/instance_route.h"
#include "agent/proxy/http/client_address.h"
#include "agent/proxy/http/forwarded.h"
#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/worker_context.h"
#include "model/routing/routed_path.h"
#include "net/http/grpc_web.h"
#include "net/http1/parser.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

Step check_ingress(StageContext& context) {
  const Outsider* client = context.from.outsider.get();
  if (client == nullptr) return Step::Continue;
  net::HttpHeaders& headers = context.request.head.headers;
  forward(*client, context.from.address.address().ip, headers);
  if (!is_misdirected(*client, headers.get("host").value_or(""))) return Step::Continue;
  std::string text = fmt::format("this connection is for {}; open a new connection", client->only_host);
  return context.respond(answered_with({.status = 421}, ReasonCode::NoRoute, std::move(text)));
}

// Escaping a path, or joining cookies or forwarding headers, can exceed the limit that the parser enforces.
Step check_header_sizes(StageContext& context) {
  if (context.request.head.target.size() > net::kHttpFieldBytesMax)
    return context.respond(answered_with({.status = 414}, ReasonCode::NoRoute, "the path is too long"));
  const auto too_long = [](const auto& field) { return field.second.size() > net::kHttpFieldBytesMax; };
  if (std::ranges::none_of(context.request.head.headers.fields(), too_long)) return Step::Continue;
  return context.respond(answered_with({.status = 431}, ReasonCode::NoRoute, "a header is too long"));
}

// A caller's agent of release 0.2.0 or earlier shares its connections among clients, and sends no mark.
void bind_login(StageContext& context) {
  const net::HttpHeaders& headers = context.request.head.headers;
  if (!carries_connection_login(headers)) return;
  if (context.from.direction == Direction::Outbound || headers.get(kReasonHeader) == kDedicatedMark)
    context.connection.bind_login(context.call.has_own_connection());
}

Sticky hash_request(StageContext& context, const std::vector<model::HashPolicy>& policies,
                    const model::HttpFacts& facts) {
  if (policies.empty()) return {};
  // Local applications have the same address on every host.
  const net::Endpoint& address = context.from.address;
  const bool local = address.is_unix() || address.address().ip.is_loopback();
  const std::string client = local ? context.from.source.text() + context.worker.snapshot()->node_id.text()
                                   : address.address().ip.to_string();
  return sticky(policies, facts, client, context.worker.rng());
}

std::shared_ptr<const model::ServiceHttp> merge_settings(const ServiceEndpoints* service,
                                                         const model::RouteWay* way) {
  auto declared = service == nullptr ? nullptr : service->http;
  if (way == nullptr || way->http == nullptr) return declared;
  if (declared == nullptr) return way->http;
  const model::ServiceHttp& routed = *way->http;
  auto both = std::make_shared<model::ServiceHttp>(*declared);
  if (routed.timeout != Duration{}) both->timeout = routed.timeout;
  if (routed.retries != 0) both->retries = routed.retries;
  if (routed.retries != 0) both->retry_on = routed.retry_on;
  if (routed.idle_timeout != Duration{}) both->idle_timeout = routed.idle_timeout;
  if (routed.hedge != model::Hedge{}) both->hedge = routed.hedge;
  return both;
}

Step credit_retry_budget(StageContext& context) {
  const model::ServiceHttp* declared = context.call.stages().settings.declared();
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

Step TraceStage::operator()(StageContext& context) {
  if (const auto& tracing = context.worker.snapshot()->tracing)
    trace_ = HttpTrace::begin(context.from.direction, context.request.head.headers, *tracing,
                              context.worker.rng());
  return Step::Continue;
}

Step RouteStage::operator()(StageContext& context) {
  const auto found = find_chain(*context.worker.snapshot(), context.from.destination);
  if (found == nullptr) return Step::Continue;
  ProxiedRequest& request = context.request;
  const model::HttpFacts facts = request.facts(context.from.source.text());
  const model::RouteChain& chain = found->site_for(facts);
  sticky_ = hash_request(context, chain.sticky_by(), facts);
  constexpr auto kDraws = model::RouteChain::kDraws;
  auto draw = sticky_.number ? (*sticky_.number >> 32) % kDraws : context.worker.rng().below(kDraws);
  if (BoundLogin* login = context.connection.login()) draw = login->keep_draw(draw);
  auto way = chain.way(facts, static_cast<std::uint32_t>(draw));
  if (context.from.pinned != model::kAnyInstance)
    if (auto pinned = pinned_way(chain.rule_for(facts), context.from.destination)) way = std::move(pinned);
  const auto path = model::routed_path(chain, *way, facts);
  if (!path.ok() && path.error().code == Code::Invalid) return context.reject_path("routes");
  way_ = std::move(way);
  if (way_->sticky_by != chain.sticky_by()) {  // the target service has its own hash policies
    Sticky target = hash_request(context, way_->sticky_by, facts);
    if (target.set_cookie.empty()) target.set_cookie = std::move(sticky_.set_cookie);
    sticky_ = std::move(target);
  }
  if (way_->has_templates)
    variables_ = std::make_unique<const model::HeaderVariables>(
        header_variables(*context.worker.snapshot(), context.from, request.head.headers));
  change(request.head.headers, way_->request_headers, variables());
  if (path.ok() && *path) request.set_path(**path);
  return path.ok() ? Step::Continue : context.respond({ReasonCode::NoRoute, path.error().message, {}});
}

void RouteStage::on_response(net::HttpHeaders& headers) {
  if (way_) change(headers, way_->response_headers, variables());
  if (!sticky_.set_cookie.empty()) headers.add("set-cookie", sticky_.set_cookie);
}

Step SettingsStage::operator()(StageContext& context) {
  const net::HttpRequest& head = context.request.head;
  const model::RouteWay* way = context.call.way();
  if (context.from.direction == Direction::Outbound) {  // the caller's agent enforces these
    const std::string routed = way != nullptr ? way->targets.front().text() : std::string();
    const auto service =
        find_endpoints(*context.worker.snapshot(), way != nullptr ? routed : context.from.destination);
    declared_ = merge_settings(service.get(), way);
    const bool grpc_port = service && head.upgrade.empty() && speaks_grpc(*service, context.from.port);
    if (grpc_port && net::is_grpc_web(head)) context.call.speak_grpc();
    // On a gRPC port the limit applies to any content type, because some servers ignore that header.
    if (declared_ && declared_->max_message_bytes != 0 && (grpc_port || is_grpc(head.headers)))
      context.call.limit_messages(declared_->max_message_bytes);
  }
  terms_ = terms_of(head, declared_.get(), way != nullptr ? way->priority : model::Priority::Normal);
  return Step::Continue;
}

Step BreakerStage::operator()(StageContext& context) {
  const model::UpstreamSettings* upstream = context.connection.upstream();
  if (upstream == nullptr || !upstream->limits) return Step::Continue;
  const auto& breaker = context.connection.breaker();
  const model::Priority priority = context.call.terms().priority;
  std::optional<std::uint32_t> max = upstream->limits->max_concurrent_requests;
  const bool adaptive = upstream->limits->adaptive && breaker->allowed() < max.value_or(UINT32_MAX);
  if (adaptive) max = breaker->allowed();
  if (max) max = limit_for(priority, *max);
  const BreakerKind kind = adaptive ? BreakerKind::AdaptiveRequests : BreakerKind::Requests;
  auto slot =
      context.worker.take_place(breaker, kind, max, context.from.source.text(), context.from.destination);
  if (slot.ok()) {
    slot_ = std::move(*slot);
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
  if (outbound) check_ingress(context);
  trace(context);
  bind_login(context);
  if (!outbound) return std::nullopt;
  route(context);
  return context.response ? std::nullopt : unloaded_first_target(context, route.way());
}

void HttpStages::on_routed(StageContext& context) {
  settings(context);
  if (context.from.direction == Direction::Outbound && !context.response)
    run_stages(context, check_header_sizes, actions, breaker, credit_retry_budget);
}

}  // namespace mesh::proxy
