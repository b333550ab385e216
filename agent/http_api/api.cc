#include "agent/http_api/api.h"

#include <algorithm>
#include <vector>

#include "agent/http_api/mesh/fresh_view.h"
#include "agent/http_api/mesh/relay.h"
#include "agent/http_api/read_headers.h"
#include "agent/http_api/reading.h"
#include "agent/http_api/sites.h"
#include "agent/http_api/token_secrets.h"
#include "agent/http_api/v1/peering_status.h"
#include "base/telemetry/log.h"
#include "base/near_miss.h"
#include "model/catalog/snapshot_file.h"
#include "model/config/saved_tokens.h"
#include "net/loop/loop.h"

namespace mesh::agent {
namespace {

constexpr std::string_view kSnapshotPath = "/v1/snapshot";

// Consul's Go client cannot read an entry with text in certain durations, or a list that contains one. Other
// clients get them as they were written, as in earlier releases.
Result<net::QueryParameters> query_of(const net::HttpRequest& request) {
  const bool go_reads_entries = request.method == net::HttpMethod::Get && request.path().starts_with("/v1/config/") &&
                                request.headers.get("User-Agent").value_or("").starts_with("Go-http-client/");
  if (!go_reads_entries) return net::QueryParameters::parse(request.query());
  return net::QueryParameters::parse(fmt::format("{}{}nanoseconds", request.query(), request.query().empty() ? "" : "&"));
}

std::string no_such_path(std::string_view path) {
  std::vector<std::string_view> known;
  for (const Route& route : routes()) known.push_back(route.path);
  const auto near = near_miss(path, known);
  return near ? fmt::format("no endpoint {}; did you mean {}?", path, *near)
              : fmt::format("no endpoint {}; docs/reference/api.md lists them", path);
}

std::string allow_header(const std::vector<net::HttpMethod>& methods) {
  std::string out;
  for (net::HttpMethod method : methods) {
    out += out.empty() ? "" : ", ";
    out += net::method_name(method);
    if (method == net::HttpMethod::Get) out += ", HEAD";
  }
  return out;
}

// 405, or the same list as the answer to OPTIONS.
net::HttpResponse other_method(const net::HttpRequest& request, const Routed& routed) {
  const std::string allowed = allow_header(routed.allowed);
  net::HttpResponse response;
  if (request.method != net::HttpMethod::Options) {
    response = plain_text(
        405, fmt::format("method {} not allowed for {}; allowed: {}", request.method_text, request.path(), allowed));
  }
  response.headers.set("Allow", allowed);
  return response;
}

// A saved state comes in: too large to be collected.
bool is_streamed(const net::HttpRequest& request) { return request.method == net::HttpMethod::Put && request.path() == kSnapshotPath; }

// A token that nobody knows counts as none, unless such tokens are rejected or none would do.
bool must_be_known(const Route& route, const model::Catalog& catalog) {
  if (route.access == Access::Free) return false;
  const bool by_rule = need_of(route.access, {}).value_or(model::Need{}).by_rule;
  return model::rejects_unknown_tokens(catalog) || (by_rule && !catalog.cluster()->bootstrap_open);
}

// An agent whose default token is the placeholder treats it like any other unknown token.
bool presents_placeholder(const ApiCaller& caller, const model::AgentTokens& tokens) {
  return caller.token == model::kHiddenSecret && !caller.trusted && tokens.for_anybody != model::kHiddenSecret;
}

class ExchangeResponder final : public Responder {
 public:
  ExchangeResponder(ApiParts& parts, std::string client_name, std::unique_ptr<net::HttpExchange> exchange)
      : Responder(std::move(client_name)), parts_(parts), exchange_(std::move(exchange)) {}

  void reply(net::HttpResponse response) override { exchange_->reply(std::move(response)); }
  void send(net::HttpResponse headers, const net::SharedBytes& body) override {
    send_body(parts_.loop, parts_.responses, std::move(exchange_), std::move(headers), body);
  }
  void forward(const Route& route, const Target& target, Duration wait) override {
    parts_.forwarder->forward({&route, target, client(), std::move(exchange_), wait});
  }

 private:
  ApiParts& parts_;
  std::unique_ptr<net::HttpExchange> exchange_;
};

}  // namespace

HttpApi::HttpApi(net::Loop& loop, AgentControl control, ServerClient& servers, Rng rng, ApiOptions options)
    : parts_{loop, std::move(control), servers, options.metrics, std::move(options.host), Transfers(loop), Transfers(loop), CatchUp(loop), Leaves(loop, servers), std::move(options.access)},
      token_store_(std::move(options.token_store)),
      audit_(options.audit),
      static_routes_(parts_.access.ui.is_enabled() ? options.static_files : std::span<const StaticFile>()),
      reads_(loop, servers, std::move(rng), options.metrics) {
  parts_.mesh = &mesh_;
  parts_.silence_timeout = options.silence_timeout;
  parts_.forwarder = &forwarder_;
  parts_.siblings = &siblings_;
  parts_.token_store = token_store_.get();
  if (token_store_ != nullptr) parts_.access.tokens = model::combine_tokens(token_store_->tokens(), parts_.access.tokens);
  reads_.render_with(mesh_.listings, mesh_.services);
  if (options.metrics == nullptr) return;
  requests_ = options.metrics->counter({.name = "meshd_http_requests_total", .help = "Requests to the HTTP API."});
  refusals_ = options.metrics->counters({.name = "meshd_http_refusals_total",
                                         .help = "HTTP API requests rejected before they reached a handler.",
                                         .labels = {"status"}});
}

std::unique_ptr<net::RpcChannel> HttpApi::serve_reads(net::Loop& server_loop) {
  if (read_server_ == nullptr) {
    read_server_ = std::make_unique<ReadServer>(parts_, reads_);
    read_server_->on_view(view_);
  }
  return read_server_->connect(server_loop);
}

void HttpApi::publish(AgentViewPtr view) {
  view_ = std::move(view);
  if (read_server_ != nullptr) read_server_->on_view(view_);
  forwarder_.on_view(view_);
  reads_.on_view(view_);
  parts_.catch_up.on_view(view_);
  parts_.leaves.on_view(view_);
  if (relay_target_ != nullptr) relay_target_->on_view(view_);
}

net::HttpHandler::BodyPlan HttpApi::body_plan(const net::HttpRequest& request) {
  if (is_streamed(request)) return {.how = BodyPlan::How::Stream, .bytes_max = model::kSnapshotBytesMax};
  const bool reads = request.method == net::HttpMethod::Get || request.method == net::HttpMethod::Head;
  return {.how = BodyPlan::How::Collect, .bytes_max = reads ? kReadBodyBytesMax : kBodyBytesMax};
}

void HttpApi::handle(net::HttpRequest request, const net::HttpPeer& peer,
                     std::unique_ptr<net::HttpExchange> exchange) {
  requests_.add();
  Status own = check_host(request, peer, parts_.access);
  if (own.ok()) own = check_origin(request, parts_.access);
  if (own.ok()) own = check_restrictions(request, peer, parts_.access);
  if (!own.ok()) {
    refusals_.with({"403"}).add();
    audit_.follow(nullptr, request, {.arguments = {}, .query = {}, .bearer = {.from = peer.remote}}, {}, nullptr, *exchange);
    return exchange->reply(error_response(own.error()));
  }
  if (auto file = static_routes_.respond(request)) return exchange->reply(std::move(*file));
  auto routed = find_route(request.method, request.path());
  auto query = query_of(request);
  const Status place = query.ok() ? check_place(*query, request.headers) : Status(query.error());
  if (!routed.ok() || !place.ok()) {
    refusals_.with({"400"}).add();
    return exchange->reply(error_response(!routed.ok() ? routed.error() : place.error()));
  }
  if (routed->route == nullptr && routed->allowed.empty()) {
    if (const NotOffered* known = find_not_offered(request.path())) {
      refusals_.with({"501"}).add();
      return exchange->reply(error_response(error(Code::Unsupported, "{}", known->why)));
    }
    refusals_.with({"404"}).add();
    return exchange->reply(error_response(error(Code::NotFound, "{}", no_such_path(request.path()))));
  }
  if (routed->route == nullptr) {
    refusals_.with({"405"}).add();
    return exchange->reply(other_method(request, *routed));
  }
  if (!parts_.access.ui.is_enabled() && routed->route->path.starts_with("/v1/mesh/ui"))
    return exchange->reply(error_response(error(Code::NotFound, "the web UI is disabled on this agent (ui.enabled)")));
  if (view_ == nullptr) return exchange->reply(error_response(error(Code::Unavailable, "the agent is starting")));
  if (is_streamed(request)) exchange->pause_body();  // until the handler takes it
  Target target{.arguments = std::move(routed->arguments), .query = std::move(query).value(), .bearer = {.from = peer.remote}};
  ApiCaller caller = caller_of(request, target.query, peer, parts_.access);
  identify({routed->route, std::move(request), std::move(target), std::move(caller), std::move(exchange)});
}

// A token that this agent does not know may be a new one: the servers are asked.
void HttpApi::identify(Request&& request) {
  if (!mesh_.sessions.resolve(request.caller, request.http.headers, parts_.access.tokens, parts_.loop.now()) && request.route->access != Access::Free)
    return on_token(std::move(request), model::acl_not_found());
  // In every mode, and without the words "ACL not found", on which Terraform drops tokens from its state.
  if (request.route->access != Access::Free && presents_placeholder(request.caller, parts_.access.tokens))
    return on_token(std::move(request), error(Code::Denied, "Permission denied: {}", rejected_token_hint(*view_, model::kHiddenSecret)));
  request.target.bearer.may_do_all = request.caller.trusted;
  const auto known = request.caller.trusted ? Bearer{} : bearer_of(*view_, request.caller.token);
  if (known) request.target.bearer.accessor = known->accessor;
  if (known || !must_be_known(*request.route, view_->catalog)) return route(std::move(request));
  Bytes question = encode(model::TokenCheckRequest{request.caller.token});
  auto then = [this, request = std::move(request)](const auto& told) mutable { on_token(std::move(request), told); };
  parts_.servers.ask<model::TokenCheckResponse>({model::kTokenCheckPath}, std::move(question), parts_.loop.now() + kReadTime, std::move(then));
}

void HttpApi::on_token(Request request, const Result<model::TokenCheckResponse>& known) {
  if (!known.ok()) {
    if (known.error().code == Code::Denied) LOG_INFO("request refused", {"from", request.target.bearer.from.to_string()}, {"why", "its token is unknown"},
                                                     {"hint", rejected_token_hint(*view_, request.caller.token)});
    if (known.error().code == Code::Denied && request.route->path == "/v1/agent/service/register")
      mesh_.nomad_rejections.record(request.http.body, NomadRejections::Cause::Token,
                                    rejected_token_hint(*view_, request.caller.token), parts_.loop.now());
    audit_.follow(request.route, request.http, request.target, request.caller, view_.get(), *request.exchange);
    net::HttpResponse response = error_response(known.error());
    if (known.error().cause == ErrorCause::UnknownToken)
      response.headers.add("X-Mesh-Hint", rejected_token_hint(*view_, request.caller.token));
    return request.exchange->reply(std::move(response));
  }
  request.target.bearer.accessor = known->accessor_id;
  request.target.bearer.may_do_all = known->management;
  parts_.catch_up.await(known->index, parts_.loop.now() + kReadTime, [this, request = std::move(request)](const Result<AgentViewPtr>& view) mutable {
    view.ok() ? route(std::move(request)) : request.exchange->reply(error_response(view.error()));
  });
}

void HttpApi::route(Request&& request) {
  const Route& route = *request.route;
  audit_.follow(request.route, request.http, request.target, request.caller, view_.get(), *request.exchange);
  if (const Status may = check_migrated_access(route.path, request.http, request.target, request.caller, *view_); !may.ok())
    return request.exchange->reply(error_response(may.error()));
  if (const Status site = resolve_site(route, *view_, request.target); !site.ok())
    return request.exchange->reply(error_response(site.error()));
  if (!request.target.sibling.empty())
    return siblings_.serve(route, std::make_unique<Call>(parts_, std::move(request.http), std::move(request.target),
                                                         std::move(request.caller), view_, std::move(request.exchange)));
  if (const ActHandler* handler = std::get_if<ActHandler>(&route.handler)) {
    auto call = std::make_unique<Call>(parts_, std::move(request.http), std::move(request.target), std::move(request.caller), view_, std::move(request.exchange));
    if (targets_other_node(route, *call)) return relay_to_node(route, std::move(call));
    const auto need = route.need_for(call->rights(), view_->local.node().name);
    if (!need || call->permits(*need)) run_act_handler(*handler, std::move(call));
  } else if (route.blocking()) {
    read_shared({&route, std::move(request.target), std::move(request.caller.client), std::move(request.exchange)},
                &request.caller);
  } else {
    read_own(std::move(request));
  }
}

void HttpApi::read_shared(ReadForwarder::Read&& read, const ApiCaller* caller) {
  net::HttpExchange& open = *read.exchange;  // lives as long as the read waits
  std::unique_ptr<Responder> responder = std::make_unique<ExchangeResponder>(parts_, std::move(read.client), std::move(read.exchange));
  if (read.route->access == Access::PeeringRead)
    responder = with_stream_status(parts_, read.target, caller == nullptr ? std::string() : caller->token, std::move(responder));
  if (caller != nullptr && can_return_secrets(*read.route)) responder = with_token_secrets(parts_, *caller, std::move(responder));
  const auto id = reads_.start(*read.route, std::move(read.target), view_, std::move(responder));
  if (id) open.set_on_closed([this, id] { reads_.cancel(*id); });
}

void HttpApi::read_own(Request&& request) {
  Reading reading(*view_, request.target, 0);
  reading.allow_deferring();
  const Status status = request.route->read(reading);
  const net::HttpExchange& open = *request.exchange;  // lives as long as `done`
  auto done = [this, bearer = request.target.bearer, exchange = std::move(request.exchange)](const Result<Rendered>& rendered) mutable {
    if (!rendered.ok()) return exchange->reply(error_response(rendered.error()));
    if (rendered->need != ReadNeed::None)
      return exchange->reply(error_response(error(Code::Unavailable, "this agent has only a partial catalog; query a server")));
    net::HttpResponse response = json_response({}, {});
    add_policy_header(response, view_->catalog);
    add_filtered_header(response, rendered->filtered, bearer);
    send_body(parts_.loop, parts_.responses, std::move(exchange), std::move(response), rendered->body);
  };
  if (!status.ok()) return done(status.error());
  if (reading.need() == ReadNeed::Thread)
    return mesh_.listings.add(*request.route, request.target, view_, {request.caller.client, [&open] { return open.connected(); }, std::move(done)});
  Rendered rendered = reading.outcome();
  rendered.body = net::share(reading.take_response_body());
  done(rendered);
}

void HttpApi::reload_tokens(const model::AgentTokens& before, const model::AgentTokens& after) {
  using model::AgentTokens;
  const AgentTokens saved = token_store_ == nullptr ? AgentTokens() : token_store_->tokens();
  for (const auto token : {&AgentTokens::for_anybody, &AgentTokens::for_dns, &AgentTokens::for_operators}) {
    if (before.*token == after.*token) continue;
    if ((saved.*token).empty()) parts_.access.tokens.*token = after.*token;
    else LOG_WARN("a changed token has no effect, because one that was set through the API overrides it");
  }
  if (before.for_anybody == after.for_anybody || !saved.for_anybody.empty()) return;
  // Blocking queries and streams would otherwise keep the permissions of the previous token.
  constexpr std::string_view kReason = "the agent's default token changed; retry the request";
  reads_.finish_all(kReason);
  forwarder_.fail_waiting(kReason);
  parts_.taps.end_all();
  parts_.samples.end_all();
}

// A token that is not known has no rights.
model::Rights HttpApi::dns_rights() const {
  const model::AgentTokens& tokens = parts_.access.tokens;
  const auto known = bearer_of(*view_, tokens.for_dns.empty() ? tokens.for_anybody : tokens.for_dns);
  return rights_of(*view_, known || !model::rejects_unknown_tokens(view_->catalog) ? known.value_or(Bearer{}) : Bearer{.accessor = "unknown"});
}

}  // namespace mesh::agent
