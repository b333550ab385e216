// What ports.forward serves to workstations: sign-on, logout and forwarding
// (docs/internals/formats/people.md). A request there has only the rights of its own token, and never leaves
// for another node or site.
#include <algorithm>

#include "agent/http_api/api.h"
#include "agent/http_api/mesh/forward_check.h"
#include "base/clock.h"
#include "net/loop/loop.h"

namespace mesh::agent {
namespace {

constexpr Duration kForwardCatchUpTimeout = seconds(2);
constexpr ActHandler kSignOnHandlers[] = {handlers::oidc_methods,  handlers::oidc_auth_url,
                                          handlers::oidc_callback, handlers::oidc_device,
                                          handlers::oidc_poll,     handlers::acl_logout};

Result<ForwardPlan> plan_for_target(const AgentView& view, const Target& target) {
  const ForwardQuestion question{target.bearer.accessor, target.arguments.front(),
                                 target.query.get(model::kForwardPortParameter).value_or("")};
  return plan_forward(view.catalog, view.local.node(), question,
                      wall_now() - view.clock_ahead.value_or(Duration{}));
}

bool would_forward(const AgentView& view, const Target& target) {
  const auto plan = plan_for_target(view, target);
  return plan.ok() && plan->verdict.ok();
}

void upgrade_for_person(std::unique_ptr<Call> call, const ForwardPlan& plan) {
  const auto exchange = call->take_exchange();
  auto stream = exchange->upgrade(model::kForwardUpgrade);
  if (!stream.ok()) return exchange->reply(error_response(stream.error()));
  if (stream->state.tls) stream->state.tls->bare_end = false;  // a cut upload must not look complete
  call->parts().host.forward({std::move(*stream), model::CallerName::parse(plan.check.person),
                              call->target().bearer.accessor, plan.check.service, plan.check.port,
                              plan.protocol});
}

void serve_forward(std::unique_ptr<Call> call) {
  const auto upgrade = call->headers().get("Upgrade");
  if (upgrade && (*upgrade != model::kForwardUpgrade || !call->headers().has_token("Connection", "upgrade")))
    return call->fail(error(Code::Invalid, "this host requires Connection: Upgrade and Upgrade: {}",
                            model::kForwardUpgrade));
  auto planned = plan_for_target(call->view(), call->target());
  if (!planned.ok()) {
    net::HttpResponse response = error_response(planned.error());
    if (planned.error().code == Code::Unauthenticated) {
      response.status = 401;
      response.headers.set("WWW-Authenticate", "Bearer");
    }
    return call->reply(std::move(response));
  }
  HostParts& host = call->parts().host;
  if (const Status& verdict = planned->verdict; !verdict.ok()) {
    if (verdict.error().code == Code::Denied &&
        call->view().catalog.mesh_name(planned->check.service) != nullptr)
      host.forward({{},
                    model::CallerName::parse(planned->check.person),
                    call->target().bearer.accessor,
                    planned->check.service,
                    {}});
    return call->fail(verdict.error());
  }
  std::string person = planned->check.person, secret = call->caller().token;
  auto on_certificate = [call = std::move(call), plan = std::move(*planned)](Status status) mutable {
    if (!status.ok())
      return call->fail(std::move(status).context("while obtaining your certificate").error());
    if (!call->headers().get("Upgrade")) return call->reply_message(plan.check);
    upgrade_for_person(std::move(call), plan);
  };
  host.certify_person(std::move(person), std::move(secret), std::move(on_certificate));
}

// It is not in route_list.h, because the API's ports must not serve it.
constexpr Route kForwardRoute{
    net::HttpMethod::Get, "/v1/mesh/forward/:service", model::kForwardPortParameter, Scope::Own,
    Access::Named,        ActHandler{serve_forward}};

Result<Routed> find_workstation_route(const net::HttpRequest& request) {
  if (request.method == net::HttpMethod::Get && request.path().starts_with(model::kForwardRoutePath)) {
    MESH_TRY(service, net::percent_decode(request.path().substr(model::kForwardRoutePath.size())));
    return Routed{&kForwardRoute, {std::move(service)}, {}};
  }
  MESH_TRY(routed, find_route(request.method, request.path()));
  const auto* handler = routed.route == nullptr ? nullptr : std::get_if<ActHandler>(&routed.route->handler);
  if (handler == nullptr || std::ranges::count(kSignOnHandlers, *handler) == 0)
    return error(Code::NotFound, "this address serves only 'meshctl login', 'logout' and 'forward'");
  return routed;
}

Result<Target> workstation_target(const net::HttpRequest& request, Routed& routed,
                                  const net::HttpPeer& peer) {
  MESH_TRY(query, net::QueryParameters::parse(request.query()));
  for (const auto& [name, value] : query.items())
    if (routed.route != &kForwardRoute || name != model::kForwardPortParameter)
      return error(Code::Invalid, "this address does not accept the parameter {}",
                   net::percent_encode(name, net::Slash::Keep));
  return Target{std::move(routed.arguments), std::move(query), {.from = peer.remote}};
}

}  // namespace

// The port grants nothing by address or cookie, so Host, Origin and allow_write_http_from do not matter.
void HttpApi::handle_workstation(net::HttpRequest request, const net::HttpPeer& peer,
                                 std::unique_ptr<net::HttpExchange> exchange) {
  requests_.add();
  AccessRules rules;
  rules.restrictions.block_endpoints = parts_.access.restrictions.block_endpoints;
  const Status allowed = check_restrictions(request, peer, rules);
  auto routed = allowed.ok() ? find_workstation_route(request) : allowed.error();
  auto target = routed.ok() ? workstation_target(request, *routed, peer) : routed.error();
  if (!target.ok()) {
    net::HttpResponse response = error_response(target.error());
    refusals_.with({std::to_string(response.status)}).add();
    return exchange->reply(std::move(response));
  }
  if (view_ == nullptr || !view_->replica_ready)
    return exchange->reply(error_response(error(Code::Unavailable, "the agent is starting")));
  ApiCaller caller = caller_of(request, target->query, peer, rules);
  identify_workstation(
      {routed->route, std::move(request), std::move(*target), std::move(caller), std::move(exchange)});
}

// A login or a grant may be newer than this agent's catalog, so a rejection waits for it to catch up.
void HttpApi::identify_workstation(Request&& request) {
  const auto resolve = [this](Request& asked) {
    const auto bearer = bearer_of(*view_, asked.caller.token);
    asked.target.bearer.accessor = bearer ? bearer->accessor : std::string();
    return bearer.has_value();
  };
  const bool passes =
      resolve(request) && (request.route != &kForwardRoute || would_forward(*view_, request.target));
  const bool waits = !passes && request.route->access != Access::Free && view_->has_leader() &&
                     request.caller.token != model::kAnonymousSecret;
  auto proceed = [this, resolve, asked = std::move(request)](const Result<AgentViewPtr>&) mutable {
    if (resolve(asked) || asked.route == &kForwardRoute || asked.route->access == Access::Free)
      return route(std::move(asked));
    on_token(std::move(asked), model::acl_not_found());
  };
  if (!waits) return proceed(view_);
  const MonoTime deadline = parts_.loop.now() + kForwardCatchUpTimeout;
  auto on_index = [this, deadline, next = std::move(proceed)](const Result<std::uint64_t>& index) mutable {
    index.ok() ? parts_.catch_up.await(*index, deadline, std::move(next)) : next(view_);
  };
  parts_.servers.barrier(model::ReadMode::Default, deadline, std::move(on_index));
}

}  // namespace mesh::agent
