#include "agent/http_api/remote/siblings.h"

#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/reading.h"
#include "agent/http_api/remote/sibling_responses.h"
#include "base/schema/message_tree.h"
#include "model/peering/forwarding.h"
#include "model/policy/service_intentions.h"
#include "net/crypto/crypto.h"

namespace mesh::agent {
namespace {

// Handlers see the sibling's name and rows, and none of the local catalog.
AgentViewPtr sibling_view(const AgentView& own, const std::string& alias, model::Catalog catalog) {
  return std::make_shared<const AgentView>(AgentView{.datacenter = alias,
                                                     .domain = own.domain,
                                                     .local = LocalState(own.local.node()),
                                                     .catalog = std::move(catalog),
                                                     .replica_ready = true,
                                                     .connected = true,
                                                     .leader = {}});
}

// Handlers that use only Call::servers() and the rows of needed_policy().
bool runs_on_sibling(ActHandler handler) {
  using namespace handlers;
  constexpr ActHandler kHandlers[] = {kv_get,
                                      kv_put,
                                      kv_delete,
                                      txn,
                                      event_fire,
                                      session_create,
                                      session_destroy,
                                      session_renew,
                                      session_info,
                                      session_node,
                                      session_list,
                                      catalog_register,
                                      catalog_deregister,
                                      config_put,
                                      config_delete,
                                      query_put,
                                      query_delete,
                                      intention_create,
                                      intention_update,
                                      intention_delete,
                                      intention_exact_put,
                                      intention_exact_delete,
                                      intention_batch,
                                      intention_default_put};
  return std::ranges::count(kHandlers, handler) != 0;
}

model::PolicyReadRequest config_selection(std::string_view kind, std::string_view name) {
  const auto known = model::config_kind(kind);
  model::PolicyReadRequest request;
  if (kind == model::kServiceIntentions) request.subject = model::PolicySubject::Intentions;
  request.kind = known.ok() ? *known : model::ConfigKind::None;
  request.name = name;
  return request;
}

// The rows that a handler reads, or nothing if it reads none or needs more than a sibling can provide.
std::optional<model::PolicyReadRequest> needed_policy(const Route& route, const Call& call) {
  using namespace handlers;
  using model::PolicySubject;
  const auto is = [&route](decltype(Route::handler) handler) { return route.handler == handler; };
  if (is(config_list)) return config_selection(call.argument(0), {});
  if (is(config_show) || (is(config_delete) && call.argument(0) == model::kServiceIntentions))
    return config_selection(call.argument(0), call.argument(1));
  if (is(config_put)) {
    // Writing service-intentions deletes the rules that the entry omits.
    const auto json = call.json_body();
    const auto is_intentions = [](const auto& field) {
      return same_spelling(field.first, "Kind") && field.second.string() == model::kServiceIntentions;
    };
    if (!json.ok() || std::ranges::none_of(json->members(), is_intentions)) return std::nullopt;
    const auto entry = from_json<model::ServiceIntentions>(*json, {.allow_idle = true});
    return config_selection(model::kServiceIntentions, entry.ok() ? entry->name : std::string());
  }
  if (is(intention_batch))
    return config_selection(model::kServiceIntentions, call.target().query.get("destination").value_or(""));
  if (is(intention_exact)) {
    const std::string_view name = call.target().query.get("destination").value_or("");
    return config_selection(model::kServiceIntentions, name.starts_with("default/") ? "" : name);
  }
  if (is(intentions_list) || is(intention_by_id)) return config_selection(model::kServiceIntentions, {});
  if (is(intention_default)) return model::PolicyReadRequest{.subject = PolicySubject::Default};
  if (is(query_list)) return model::PolicyReadRequest{.subject = PolicySubject::Queries};
  if (is(query_show))
    return model::PolicyReadRequest{.subject = PolicySubject::Queries, .name = call.argument(0)};
  return std::nullopt;
}

// Loads a PolicyReadResponse and, for a read, renders it. Owns its inputs, so it can run on any thread.
struct SiblingPolicyJob {
  const Route& route;
  Target target;
  AgentViewPtr view;  // receives the rows if the route is a write
  Bytes encoded;
  model::KvReadResponse freshness{};
  Result<Bytes> body{Bytes()};

  Status run() {
    MESH_TRY(policy, decode<model::PolicyReadResponse>(encoded));
    MESH_TRY(catalog, load_sibling_policy(policy.rows));
    const AgentViewPtr loaded = sibling_view(*view, target.sibling, std::move(catalog));
    if (std::holds_alternative<ActHandler>(route.handler)) {
      view = loaded;
      return {};
    }
    freshness = {.index = policy.rows.index,
                 .known_leader = policy.known_leader,
                 .last_contact = policy.last_contact,
                 .filtered = policy.filtered};
    target.bearer.may_do_all = true;  // the rows are already filtered
    Reading reading(*loaded, target, 0);
    const Status status = route.read(reading);
    body = status.ok() ? Result<Bytes>(reading.take_response_body()) : status.error();
    return {};
  }
};

void finish_with_policy(SiblingPolicyJob& job, std::unique_ptr<Call> call) {
  call->set_view(job.view);
  if (const auto* write = std::get_if<ActHandler>(&job.route.handler)) return (*write)(std::move(call));

  net::HttpResponse response = job.body.ok() ? json_response({}, {}) : error_response(job.body.error());
  add_stored_headers(*call, response, job.freshness);
  if (!job.body.ok()) return call->reply(std::move(response));
  ByteQuota& bodies = call->parts().mesh->bodies;
  const std::string& client = call->caller().client;
  if (!bodies.has_room(client)) return call->fail(too_many_unread_responses(client));
  call->send(std::move(response), bodies.hold(client, std::move(*job.body)));
}

// `done` runs inside this call if the response is small or the sibling has too much queued.
void process_sibling_response(net::WorkQueue& queue, const std::string& alias, std::size_t size,
                              UniqueFunction<Status()> job, UniqueFunction<void(Status)> done) {
  if (size <= kInlineSiblingBytesMax) return done(job());
  auto ticket = queue.reserve(alias, size);
  if (!ticket.ok()) return done(ticket.error());
  queue.submit(std::move(*ticket), std::move(job), std::move(done));
}

void run_with_policy(net::WorkQueue& queue, const Route& route, std::unique_ptr<Call> call, Bytes encoded) {
  const std::string alias = call->target().sibling;
  const auto job = std::make_shared<SiblingPolicyJob>(
      SiblingPolicyJob{route, call->target(), sibling_view(call->view(), alias, {}), std::move(encoded)});
  process_sibling_response(
      queue, alias, job->encoded.size(), [job] { return job->run(); },
      [job, waiting = std::move(call)](const Status& status) mutable {
        status.ok() ? finish_with_policy(*job, std::move(waiting)) : waiting->fail(status.error());
      });
}

}  // namespace

// Wraps each request, so that our servers pass it on.
struct Siblings::Client final : net::RpcChannel {
  // Destroying it also discards a response that is being validated.
  struct Pending final : net::RpcCall {
    std::shared_ptr<OnReply> on_reply;
    std::unique_ptr<net::RpcCall> inner;
  };

  Client(ApiParts& parts, net::WorkQueue& shared, std::string name)
      : own(parts.servers.channel()),
        queue(shared),
        alias(std::move(name)),
        servers(parts.loop, *this, Rng(std::hash<Bytes>()(net::random_bytes(16)))) {}

  std::unique_ptr<net::RpcCall> call(net::RpcMethod method, Bytes request, MonoTime deadline,
                                     OnReply on_reply) override {
    const model::SiblingRequest wrapped{alias, std::string(method.path), std::move(request)};
    auto pending = std::make_unique<Pending>();
    pending->on_reply = std::make_shared<OnReply>(std::move(on_reply));
    pending->inner = own.call({model::kSiblingPath}, encode(wrapped), deadline,
                              [this, method, weak = std::weak_ptr(pending->on_reply)](Result<Bytes> result) {
                                if (result.ok()) return validate(method, std::move(*result), weak);
                                if (const auto done = weak.lock()) (*done)(std::move(result));
                              });
    return pending;
  }

  void validate(net::RpcMethod method, Bytes encoded, const std::weak_ptr<OnReply>& on_reply) {
    const auto response = std::make_shared<Bytes>(std::move(encoded));
    process_sibling_response(
        queue, alias, response->size(),
        [method, response] { return check_sibling_response(method.path, *response); },
        [response, on_reply](const Status& valid) {
          if (const auto done = on_reply.lock())
            (*done)(valid.ok() ? Result<Bytes>(std::move(*response)) : valid.error());
        });
  }

  // Streams are not forwarded, so the server rejects this one.
  std::unique_ptr<net::RpcStream> open(net::RpcMethod /*method*/, Bytes /*request*/,
                                       net::RpcStreamObserver& observer) override {
    return own.open({model::kSiblingPath}, {}, observer);
  }

  net::RpcChannel& own;
  net::WorkQueue& queue;
  std::string alias;
  ServerClient servers;
};

void Siblings::redirect(Call& call, const std::string& alias) {
  std::shared_ptr<Client>& client = clients_[alias];
  if (client == nullptr) client = std::make_shared<Client>(call.parts(), queue_, alias);
  call.use_sibling(client->servers, sibling_view(call.view(), alias, {}), model::kSiblingRequestTimeMax);
}

void Siblings::serve(const Route& route, std::unique_ptr<Call> call) {
  const auto* handler = std::get_if<ActHandler>(&route.handler);
  auto request = needed_policy(route, *call);
  if (handler != nullptr ? !runs_on_sibling(*handler) : !request)
    return call->fail(error(Code::Invalid,
                            "dc: {} is never forwarded; send the request to an agent of \"{}\"", route.path,
                            call->target().sibling));
  redirect(*call, call->target().sibling);
  if (!request) return (*handler)(std::move(call));

  const auto options = handler == nullptr ? read_options(call->target()) : ReadOptions();
  if (!options.ok()) return call->fail(options.error());
  request->token = call->caller().token;
  request->mode = options->mode;
  request->min_index = options->min_index;
  const auto wait = options->min_index != 0 ? std::optional(options->wait) : std::nullopt;
  request->wait = wait.value_or(Duration{});
  read_from_servers(
      std::move(call), wait,
      [&](ServerClient& servers, MonoTime deadline, ServerClient::Done<Bytes> done) {
        return servers.read({model::kPolicyReadPath}, encode(*request), wait.has_value(), deadline,
                            std::move(done));
      },
      [this, &route](std::unique_ptr<Call> done, Bytes&& encoded) {
        run_with_policy(queue_, route, std::move(done), std::move(encoded));
      });
}

}  // namespace mesh::agent
