#include "agent/http_api/call.h"

#include <algorithm>

#include "agent/http_api/hidden_listing.h"
#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/read_headers.h"
#include "agent/http_api/try_apply.h"
#include "base/telemetry/log.h"
#include "base/text/message_decoder.h"
#include "base/text/time_text.h"
#include "base/text/utf8.h"
#include "model/acl/permit.h"
#include "model/policy/people_list.h"
#include "model/rpc/txn.h"
#include "model/rpc/entry_level.h"
#include "model/rpc/protocol.h"
#include "net/loop/loop.h"

namespace mesh::agent {
namespace {

constexpr Duration kBlockingSlack = seconds(15);  // beyond the wait, before a blocking read is given up
constexpr std::size_t kErrorBytesMax = 8192;
constexpr std::size_t kHintHeaderBytesMax = 2048;  // reverse proxies limit the size of headers

// Consul's: clients retry on 500 and on nothing else, so whatever may pass by itself is 500.
int status_of(Code code) {
  switch (code) {
    case Code::Invalid: return 400;
    case Code::Unauthenticated:
    case Code::Denied: return 403;
    case Code::NotFound: return 404;
    case Code::Conflict: return 409;
    case Code::Overloaded: return 429;
    case Code::Unsupported: return 501;
    case Code::Unavailable:
    case Code::Timeout:
    case Code::Precondition:
    case Code::Corrupt:
    case Code::Cancelled:
    case Code::Io:
    case Code::Internal: return 500;
  }
  return 500;
}

void add_denial_hint(net::HttpResponse& response, const std::string& hint) {
  if (hint.empty()) return;
  response.headers.add("X-Mesh-Hint", hint);
  if (!response.headers.get(kCauseHeader)) response.headers.add(std::string(kCauseHeader), std::string(cause_name(ErrorCause::MissingPermission)));
}

}  // namespace

net::HttpResponse plain_text(int status, std::string_view text) {
  net::HttpResponse response = net::text_response(status, text);
  response.body.pop_back();
  return response;
}

net::HttpResponse error_response(const Error& error) {
  net::HttpResponse response = plain_text(status_of(error.code), std::string_view(error.message).substr(0, kErrorBytesMax));
  // Consul's clients match Go's wording.
  if (error.code == Code::Invalid && error.cause == ErrorCause::InvalidDuration) response.body += " (invalid duration)";
  response.headers.set("X-Mesh-Error", std::string(code_name(error.code)));
  response.headers.set(std::string(kCauseHeader), std::string(cause_name(error.cause)));
  return response;
}

net::HttpResponse json_response(std::string body, const Target& target) {
  net::HttpResponse response;
  response.headers.add("Content-Type", "application/json");
  if (target.flag("pretty")) body += '\n';
  response.body = std::move(body);
  return response;
}

Call::Call(ApiParts& parts, net::HttpRequest&& request, Target&& target, ApiCaller&& caller, AgentViewPtr view,
           std::unique_ptr<net::HttpExchange> exchange)
    : parts_(parts),
      request_(std::move(request)),
      target_(std::move(target)),
      caller_(std::move(caller)),
      view_(std::move(view)),
      rights_(parts.rights.of(view_, target_.bearer)),
      exchange_(std::move(exchange)) {
  const auto said = request_.headers.get(model::kPatienceHeader);
  const auto patience = said ? parse_duration(*said) : std::nullopt;
  if (patience && *patience > Duration{} && *patience < hours(1)) patience_end_ = parts_.loop.now() + *patience * 9 / 10;
}

Call::~Call() { log_refusal(rights_, target_.bearer); }

void Call::use_sibling(ServerClient& client, AgentViewPtr view, Duration timeout) {
  sibling_ = &client;
  view_ = std::move(view);
  rights_ = {};
  patience_end_ = deadline(timeout);
}

bool Call::permits(const model::Need& need) {
  const Status permitted = rights_.require(need);
  if (!permitted.ok()) fail(permitted.error());
  return permitted.ok();
}

void Call::set_hint(std::string_view text) {
  hint_ = net::trim_spaces(cut_text(text, kHintHeaderBytesMax));
  std::ranges::replace_if(hint_, [](unsigned char c) { return c < ' ' || c == 0x7f; }, '?');
}

Result<JsonValue> Call::any_json_body() const {
  return parse_json(request_.body, {.size_max = kBodyBytesMax, .values_max = kBodyValuesMax}).context("body");
}

Result<JsonValue> Call::json_body() const {
  if (request_.body.empty()) return error(Code::Invalid, "body: empty, a JSON object is expected");
  MESH_TRY(json, any_json_body());
  if (!json.is_object()) return error(Code::Invalid, "body: {} where a JSON object is expected", json.describe());
  return json;
}

Status Call::check_datacenter(std::string_view in_body) const {
  MESH_TRY_STATUS(agent::check_datacenter(target_.query.get("dc").value_or(""), view_->datacenter));
  return agent::check_datacenter(in_body, view_->datacenter);
}

MonoTime Call::deadline(Duration from_now) const { return std::min(parts_.loop.now() + from_now, patience_end_); }

void Call::reply(net::HttpResponse response) {
  CHECK(exchange_ != nullptr, "a call answered twice");
  if (!is_forwarded()) add_policy_header(response, view_->catalog);
  add_denial_hint(response, hint_);
  responder_ != nullptr ? responder_->reply(std::move(response)) : exchange_->reply(std::move(response));
  exchange_.reset();
}

void Call::send(net::HttpResponse headers, net::SharedBytes body) {
  CHECK(exchange_ != nullptr, "a call answered twice");
  if (!is_forwarded()) add_policy_header(headers, view_->catalog);
  add_denial_hint(headers, hint_);
  if (responder_ == nullptr) return send_body(parts_.loop, parts_.responses, take_exchange(), std::move(headers), std::move(body));
  responder_->send(std::move(headers), body);
  exchange_.reset();
}

void with_topics(std::unique_ptr<Call> call, model::TopicSet topics, UniqueFunction<void(std::unique_ptr<Call>)> then) {
  CatchUp& catch_up = call->parts().catch_up;
  catch_up.load(std::move(topics), [call = std::move(call), then = std::move(then)](const Result<AgentViewPtr>& view) mutable {
    if (!view.ok()) return call->fail(view.error());
    call->set_view(*view);
    then(std::move(call));
  });
}

bool Call::refuse_if_full(std::size_t body_bytes) {
  if (!exchange_->refuse_if_full(body_bytes)) return false;
  exchange_.reset();
  return true;
}

std::string user_of(const Call& call) {
  constexpr std::size_t kLoginBytesMax = 64;
  if (!call.caller().origin_user.empty()) return call.caller().origin_user;
  const std::string user = call.caller().uid ? fmt::format("uid {}", *call.caller().uid) : "somebody";
  const std::string_view login = call.headers().get(model::kLoginHeader).value_or("").substr(0, kLoginBytesMax);
  return login.empty() ? user : fmt::format("{} ({})", user, login);
}

bool has_level(const Call& call, std::uint32_t level) {
  return cluster_supports(call.view().catalog.cluster(), level);
}

void warn_of_inert_fields(net::HttpResponse& response, const std::vector<std::string>& paths) {
  if (paths.empty()) return;
  const std::string fields = field_list(paths);
  LOG_WARN("a request set fields that have no effect", {"fields", fields});
  response.headers.set("X-Mesh-Warning", "these fields have no effect: " + fields);
}

void answer_applied(Call& call, const model::CommandResult& result) { call.reply_bool(result.applied); }

namespace {

// A leader of an older release cannot decode a newer command, and does not say what to do about it.
Error with_level_hint(const Call& call, std::uint32_t level, const Error& failure) {
  const model::Cluster* cluster = call.view().catalog.cluster();
  if (failure.cause != ErrorCause::UndecodableRequest || cluster == nullptr || level <= std::max(cluster->level, std::uint32_t{1})) return failure;
  return error(Code::Unsupported, "this needs command level {}; upgrade every server first (see 'meshctl cluster status')", level);
}

bool names_nodes(const model::TxnCommand& txn) {
  return std::ranges::any_of(txn.ops, [](const model::TxnOp& op) { return op.row.node.has_value(); });
}
bool names_nodes(const model::KvReadRequest& request) { return names_nodes(request.txn); }
bool names_nodes(const model::Command& command) {
  return command.registration() || command.deregistration() || command.check_update() || (command.txn() && names_nodes(*command.txn()));
}

// A node, instance or check that was just registered may not have reached this agent yet.
bool names_unknown_row(const model::Catalog& catalog, const model::DeregisterCommand& body) {
  if (body.service_id.empty() && body.check_id.empty()) return false;
  const model::Node* node = catalog.find_node(body.node);
  if (node == nullptr) return true;
  if (body.service_id.empty()) return catalog.check(node->id, body.check_id) == nullptr;
  return catalog.instance(node->id, body.service_id) == nullptr;
}
bool names_unknown_row(const model::Catalog& catalog, const model::RegisterCommand& body) {
  const model::Node* node = body.node.id.empty() ? catalog.node_by_name(body.node.name) : catalog.node(body.node.id);
  if (node == nullptr) return body.skip_node_update;
  return body.services.empty() && std::ranges::any_of(body.checks, [&](const model::Check& check) {
    return !check.service_id.empty() && catalog.instance(node->id, check.service_id) == nullptr;
  });
}
bool names_unknown_row(const model::Catalog&, const model::KvReadRequest&) { return false; }
bool names_unknown_row(const model::Catalog& catalog, const model::Command& command) {
  if (command.registration()) return names_unknown_row(catalog, *command.registration());
  if (command.deregistration()) return names_unknown_row(catalog, *command.deregistration());
  if (!command.txn() || !model::check_shape(*command.txn()).ok()) return false;
  for (const model::TxnOp& op : command.txn()->ops) {
    const auto write = op.row.node ? model::write_of(op) : std::nullopt;
    if (write && names_unknown_row(catalog, *write)) return true;
  }
  return false;
}

// The servers repeat this check with the same token. It is left to them if it depends on rows that a partial or
// lagging catalog may lack. In the mode migrating it still runs, to log what would be denied.
template <class Request>
Status check_permissions(Call& call, const Request& request) {
  const model::Catalog& catalog = call.view().catalog;
  const bool lacks_rows = (catalog.is_partial() && names_nodes(request)) || names_unknown_row(catalog, request);
  if (!lacks_rows) return model::permit(call.rights(), catalog, request);
  if (catalog.acl_mode() == model::AclMode::Migrating) (void)model::permit(call.rights(), catalog, request);
  return {};
}

// A leader of release 0.1 would skip these cas fields and write unconditionally.
Status check_cas_level(const model::Catalog& catalog, const model::Command& command) {
  const auto any_cas = [](const auto&... body) { return ((body && body->cas) || ...); };
  if (!any_cas(command.intention_upsert(), command.intention_delete(), command.acl_put(), command.acl_delete()))
    return {};
  const model::Cluster* cluster = catalog.cluster();
  if (cluster == nullptr) return error(Code::Unavailable, "this agent has not received the catalog yet");
  if (cluster->level >= command.level) return {};
  return error(Code::Unsupported, "cas needs command level {}, but the cluster uses {}; upgrade every server",
               command.level, cluster->level);
}

// An older leader would create a person's token without the person, and reject the rest as malformed.
Status check_people_level(const model::Catalog& catalog, const model::Command& command) {
  const auto for_person = [](const model::IntentionUpsertCommand& write) { return model::is_principal_source(write.intention.source); };
  const bool needed = command.principal_put() || command.principal_delete() || command.forwarder_put() ||
                      (command.acl_put() && command.acl_put()->person) ||
                      (command.grant_put() && model::is_principal_source(command.grant_put()->grant.source)) ||
                      (command.intention_upsert() && for_person(*command.intention_upsert())) ||
                      (command.intention_batch() && std::ranges::any_of(command.intention_batch()->writes, for_person));
  return needed ? model::check_people_supported(catalog) : Status();
}

}  // namespace

Duration Call::reconnect_wait() const {
  const model::Cluster* cluster = view().catalog.cluster();
  // Older servers end a silent node's sessions within seconds.
  if (cluster != nullptr && !cluster_supports(cluster, model::kSilentSessionsLevel)) return kReconnectWaitMin;
  return std::clamp(parts_.silence_timeout / 2, kReconnectWaitMin, kReconnectWaitMax);
}

void try_apply(std::unique_ptr<Call> call, model::Command command, OnApplied then) {
  if (const Status here = call->check_datacenter(); !here.ok()) return call->fail(here.error());
  if (const Status may = check_permissions(*call, command); !may.ok()) return call->fail(may.error());
  if (const Status known = check_cas_level(call->view().catalog, command); !known.ok() && !call->is_forwarded())
    return call->fail(known.error());
  if (const Status known = check_people_level(call->view().catalog, command); !known.ok() && !call->is_forwarded())
    return call->fail(known.error());
  if (!command.kv() && command.by.empty()) command.by = user_of(*call);
  (void)call->take_body();  // the command has it
  ServerClient& servers = call->servers();
  const MonoTime deadline = call->deadline(kWriteTime);
  std::string token = call->caller().token;
  // An older leader rejects a level that it does not know, but can skip optional settings.
  if (command.level == model::kEntrySettingsLevel) {
    model::Command essential = command;
    model::drop_optional_settings(essential);
    command.level = essential.level;
  }
  const std::uint32_t level = command.level;
  servers.apply(std::move(command), std::move(token), deadline,
                [call = std::move(call), level, then = std::move(then)](const Result<model::CommandResult>& result) mutable {
                  if (result.ok()) return then(std::move(call), result);
                  const Error why = with_level_hint(*call, level, result.error());
                  then(std::move(call), why);
                });
}

void apply_then(std::unique_ptr<Call> call, model::Command command, Then then) {
  try_apply(std::move(call), std::move(command),
            [then = std::move(then)](std::unique_ptr<Call> done, const Result<model::CommandResult>& result) mutable {
              result.ok() ? then(std::move(done), *result) : done->fail(result.error());
            });
}

void apply(std::unique_ptr<Call> call, model::Command command, void (*answer)(Call&, const model::CommandResult&)) {
  apply_then(std::move(call), std::move(command), [answer](std::unique_ptr<Call> done, const model::CommandResult& result) { answer(*done, result); });
}

void apply_and_show(std::unique_ptr<Call> call, model::Command command, ShowWritten answer) {
  apply_then(std::move(call), std::move(command), [answer = std::move(answer)](std::unique_ptr<Call> done, const model::CommandResult& result) mutable {
    show_when_held(std::move(done), result, std::move(answer));
  });
}

void show_when_held(std::unique_ptr<Call> call, const model::CommandResult& result, ShowWritten answer) {
  if (call->is_forwarded()) return answer(*call, call->view(), result);  // the index is the sibling's
  Call& waits = *call;
  const MonoTime deadline = waits.deadline(kReadTime);
  waits.parts().catch_up.await(result.index, deadline, [call = std::move(call), result, answer = std::move(answer)](const Result<AgentViewPtr>& view) mutable {
    view.ok() ? answer(*call, **view, result) : call->fail(view.error());
  });
}

void request_from_servers(std::unique_ptr<Call> call, std::string_view path, Bytes body, Duration timeout,
                          UniqueFunction<void(std::unique_ptr<Call>, Result<Bytes>)> then) {
  ServerClient& servers = call->servers();
  const MonoTime deadline = call->deadline(timeout);
  servers.request({path}, std::move(body), deadline, [call = std::move(call), then = std::move(then)](Result<Bytes> reply) mutable {
    then(std::move(call), std::move(reply));
  });
}

Result<model::KvReadRequest> stored_request(const Call& call) {
  MESH_TRY_STATUS(call.check_datacenter());
  MESH_TRY(options, read_options(call.target()));
  model::KvReadRequest request;
  request.mode = options.mode;
  request.token = call.caller().token;
  request.min_index = options.min_index;
  request.wait = options.min_index != 0 ? options.wait : Duration{0};
  return request;
}

void read_stored(std::unique_ptr<Call> call, model::KvReadRequest&& request, void (*answer)(Call&, model::KvReadResponse),
                 RenderStored render) {
  const auto respond = [answer](std::unique_ptr<Call> done, model::KvReadResponse&& response) { answer(*done, std::move(response)); };
  read_stored_then(std::move(call), std::move(request), respond, render);
}

// A template, so that KV reads do not allocate their callbacks.
template <class Start, class Continuation>
static void run_server_read(std::unique_ptr<Call> call, std::optional<Duration> wait, Start start, Continuation then) {
  const MonoTime deadline = call->deadline(wait ? *wait + *wait / 16 + kBlockingSlack : kReadTime);
  ServerClient& servers = call->servers();
  FairQuota& watches = call->parts().watches;
  const std::string& client = call->caller().client;
  const FairQuota::Slot slot = wait ? watches.acquire(client) : nullptr;
  if (wait && slot == nullptr)
    return call->fail(error(Code::Overloaded,
                            "too many blocking queries on keys and sessions from {} ({}); watch a prefix or retry later",
                            client, watches.held_by(client)));
  const bool uses_default = !call->caller().trusted && call->caller().token == call->parts().access.tokens.for_anybody;
  Call& open = *call;  // lives as long as the read
  const auto id = start(servers, deadline, [call = std::move(call), then = std::move(then), uses_default, slot](Result<Bytes>&& encoded) mutable {
    // A blocking query must not deliver data with a default token that was removed while it waited.
    if (uses_default && call->caller().token != call->parts().access.tokens.for_anybody)
      return call->fail(error(Code::Unavailable, "the agent's default token changed; retry the request"));
    then(std::move(call), std::move(encoded), slot);
  });
  if (id) open.set_on_closed([&servers, id] { servers.cancel(*id); });
}

void read_from_servers(std::unique_ptr<Call> call, std::optional<Duration> wait, StartRead start,
                       UniqueFunction<void(std::unique_ptr<Call>, Bytes&&)> then) {
  run_server_read(std::move(call), wait, std::move(start),
                  [then = std::move(then)](std::unique_ptr<Call> done, Result<Bytes>&& encoded, const FairQuota::Slot&) mutable {
                    encoded.ok() ? then(std::move(done), std::move(*encoded)) : done->fail(encoded.error());
                  });
}

void read_stored_then(std::unique_ptr<Call> call, model::KvReadRequest&& request, ThenStored then, RenderStored render) {
  const bool listing = is_listing(request);
  const Status may = check_permissions(*call, request);
  if (!may.ok() && !listing) return call->fail(may.error());
  if (!listing && call->rights().refused()) call->set_hint("Permission denied: " + call->rights().refusal());  // a transaction omits results
  const auto wait = request.min_index != 0 ? std::optional(request.wait) : std::nullopt;
  // A client that loses its permission while it waits gets the empty listing immediately.
  const bool stays_hidden = wait && (!may.ok() || request.min_index == kHiddenListingIndex);
  const MonoTime hidden_until = stays_hidden ? call->deadline(std::min(*wait, kHiddenListingWaitMax)) : MonoTime{};
  // A server must confirm the denial, because an outdated catalog would turn data into an empty listing.
  if (!may.ok()) request.min_index = 0;
  const Duration reconnect_wait = wait ? call->reconnect_wait() : Duration{};
  const auto start = [&request, reconnect_wait](ServerClient& servers, MonoTime deadline, ServerClient::Done<Bytes> done) {
    return servers.kv_read_encoded(request, deadline, std::move(done), reconnect_wait);
  };
  run_server_read(std::move(call), wait, start, [then = std::move(then), render, listing, hidden_until](
                                                    std::unique_ptr<Call> done, Result<Bytes>&& outcome, const FairQuota::Slot& slot) mutable {
    if (!outcome.ok() && listing && outcome.error().cause == ErrorCause::MissingPermission) {
      done->set_hint(outcome.error().message);
      return respond_with_hidden_listing(std::move(done), hidden_until, slot, std::move(then));
    }
    if (!outcome.ok()) return done->fail(outcome.error());
    Bytes& encoded = *outcome;
    KvRenderer& renderer = done->parts().mesh->kv;
    if (auto ticket = render == nullptr ? std::nullopt : renderer.reserve(*done, encoded.size()))
      return renderer.add(std::move(*ticket), std::move(done), std::move(encoded), render, std::move(then));
    auto result = decode<model::KvReadResponse>(encoded);
    result.ok() ? then(std::move(done), std::move(result).value()) : done->fail(result.error());
  });
}

void add_stored_headers(const Call& call, net::HttpResponse& response, const model::KvReadResponse& answer) {
  const auto options = read_options(call.target());  // as it was asked for
  add_read_headers(response, {.index = answer.index,
                              .known_leader = answer.known_leader,
                              .last_contact = answer.last_contact,
                              .mode = options.ok() ? std::optional(options->mode) : std::nullopt});
  add_filtered_header(response, answer.filtered, call.target().bearer);
}

void reply_stored(Call& call, net::HttpResponse response, const model::KvReadResponse& answer) {
  add_stored_headers(call, response, answer);
  call.reply(std::move(response));
}

AgentControl::Done answer_with_ok(std::unique_ptr<Call> call) {
  return [call = std::move(call)](const Status& status) { status.ok() ? call->ok() : call->fail(status.error()); };
}

}  // namespace mesh::agent
