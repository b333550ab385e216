#include "agent/http_api/mesh/relay_target.h"
#include "agent/http_api/mesh/relay.h"

namespace mesh::agent {

RelayTarget::RelayTarget(ApiParts& parts, AuditLog audit, bool enabled)
    : parts_(parts),
      audit_(audit),
      enabled_(enabled),
      stream_(parts.loop, parts.servers.channel(),
              [this](ByteView message, const RelayStream::Reply& reply) { on_message(message, reply); }) {}

void RelayTarget::on_view(AgentViewPtr view) {
  view_ = std::move(view);
  stream_.update(view_->connected);
}

void RelayTarget::on_message(ByteView message, const RelayStream::Reply& reply) {
  const auto request = decode<model::RelayRequest>(message);
  if (!request.ok()) return;
  if (const Status started = serve(*request, reply); !started.ok())
    respond(*request, error_response(started.error()), reply);
}

Status RelayTarget::serve(const model::RelayRequest& request, const RelayStream::Reply& reply) {
  net::HttpRequest http{.method = request.post ? net::HttpMethod::Post : net::HttpMethod::Get,
                        .method_text = request.post ? "POST" : "GET",
                        .target = request.target};
  MESH_TRY(routed, find_route(http.method, http.path()));
  MESH_TRY(query, net::QueryParameters::parse(http.query()));
  if (routed.route == nullptr || !is_relayable(*routed.route))
    return error(Code::Unsupported, "{} is not available from other nodes", http.path());
  const Route& route = *routed.route;
  const bool is_tap = is_relayed_stream(route);
  const model::Viewer& viewer = request.viewer;
  Target target{{}, std::move(query), {viewer.accessor, viewer.unrestricted}};
  ApiCaller caller{.trusted = viewer.unrestricted && viewer.accessor.empty(),
                   .token = {},
                   .client = "node " + request.origin,
                   .origin_node = request.origin,
                   .origin_user = request.user};
  const Status unrestricted = check_restrictions(http, {}, parts_.access);

  // Exchanges without a connection pass the handler's response to the audit log and to the stream.
  auto audited = std::make_unique<net::HttpExchange>(nullptr);
  if (!is_tap || !request.resume) audit_.follow(&route, http, target, caller, view_.get(), *audited);
  auto exchange = std::make_unique<net::HttpExchange>(nullptr);
  exchange->set_on_answer(
      [this, request, log = std::move(audited), reply](const net::HttpResponse& response) {
        log->reply(response);
        if (reply.is_open()) respond(request, response, reply);
      });
  auto call = std::make_unique<Call>(parts_, std::move(http), std::move(target), std::move(caller), view_,
                                     std::move(exchange));

  const std::string& node = view_->local.node().name;
  const auto need = route.need_for(call->rights(), node);  // none: the handler checks
  Status allowed = unrestricted.ok() && need ? call->rights().require(*need) : unrestricted;
  // The anonymous token's permissions are meant for a host's own users.
  if (allowed.ok() && viewer.accessor.empty() &&
      !call->rights().allows(to_write(model::AclResource::Agent, node))) {
    allowed = error(
        Code::Denied,
        "Permission denied: {} node {} from another host needs a token with {}, or root on a server",
        need ? "inspecting" : "draining", node, need ? "'agent:read'" : "'service:write' or 'node:write'");
  }
  if (allowed.ok() && !enabled_) {
    allowed =
        error(Code::Denied,
              "node {} does not accept requests from other nodes; to allow them, set "
              "'http_config: {{remote_diagnostics: true}}' in its meshd.yaml and run 'meshctl restart' there",
              node);
  }
  if (!allowed.ok())
    call->fail(allowed.error());
  else if (!is_tap)
    std::get<ActHandler>(route.handler)(std::move(call));
  else if (request.resume)
    poll_tap(*call, request.tap);
  else
    start_tap(route, std::move(call), request.tap, reply);
  return {};
}

void RelayTarget::start_tap(const Route& route, std::unique_ptr<Call> call, const std::string& id,
                            const RelayStream::Reply& reply) {
  const bool is_log = route.path == kLogRoute;
  if (is_log && taps_.size() >= kRelayedStreamsMax)
    return call->fail(error(Code::Overloaded, "too many streams are open on this node; close one first"));
  const auto open = is_log ? open_log : open_tap;
  open(std::move(call), [this, id, reply](std::unique_ptr<Call> opened, const LineStream::Options& options,
                                          LineStream::Next next) {
    if (!reply.is_open()) return;
    auto idle = std::make_unique<net::Timer>(parts_.loop, [this, id] { taps_.erase(taps_.find(id)); });
    idle->start_after(kRelayedTapIdleMax);
    taps_.emplace(id, RelayedTap{std::move(next), options, std::move(idle)});
    opened->ok();
  });
}

void RelayTarget::poll_tap(Call& call, const std::string& id) {
  const auto found = taps_.find(id);
  if (found == taps_.end()) return call.fail(error(Code::NotFound, "the tap has expired"));
  RelayedTap& tap = found->second;
  if (!tap.options.permitted(call.rights()))
    return call.fail(
        error(Code::Denied, "Permission denied: the token has lost the permission for this tap"));
  tap.idle->start_after(kRelayedTapIdleMax);
  if (tap.lines.empty())
    tap.more = tap.next(call.rights(), tap.lines) && parts_.loop.now() < tap.options.ends_at;
  net::HttpResponse response;
  response.body = tap.lines.substr(0, model::kRelayBodyBytesMax);
  tap.lines.erase(0, response.body.size());
  if (!tap.more && tap.lines.empty()) taps_.erase(found);
  call.reply(std::move(response));
}

void RelayTarget::respond(const model::RelayRequest& request, const net::HttpResponse& response,
                          const RelayStream::Reply& reply) {
  if (response.body.size() > model::kRelayBodyBytesMax)
    return respond(
        request, error_response(error(Code::Overloaded, "the response is too large to relay; add a filter")),
        reply);
  const model::RelayResponse message{request.id, static_cast<std::uint32_t>(response.status),
                                     std::string(response.headers.get("X-Mesh-Error").value_or("")),
                                     response.body, taps_.contains(request.tap)};
  reply.send(encode(message));
}

}  // namespace mesh::agent
