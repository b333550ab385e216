// Handlers of sessions, by which locks of the key-value store are held: /v1/session/. They live on the servers, as its entries do.
#include <algorithm>

#include "agent/http_api/v1/bodies.h"
#include "agent/http_api/call.h"
#include "agent/http_api/routes.h"

namespace mesh::agent {
namespace {

constexpr std::int64_t kSecondsBelow = 1000;  // Consul's rule: nobody means so few nanoseconds
constexpr std::size_t kSessionJsonBytes = 400;  // about

std::int64_t lock_delay_of(const SessionBody& body) {
  const std::int64_t given = body.lock_delay.value_or(model::kLockDelayDefault).count();
  const Duration delay = given > 0 && given < kSecondsBelow ? seconds(given) : Duration(given);
  return std::min<Duration>(delay, model::kLockDelayMax).count();
}

// An empty list under either name means none; Checks is the older one, and means serfHealth where a client sends its default.
std::vector<std::string> node_checks_of(const SessionBody& body) {
  const std::vector<std::string> usual{std::string(model::kSerfHealth)};
  if ((body.checks && body.checks->values.empty()) || (body.node_checks && body.node_checks->values.empty())) return {};
  std::vector<std::string> out = body.node_checks ? body.node_checks->values : usual;
  if (!body.checks || body.checks->values == usual) return out;
  for (const std::string& check : body.checks->values)
    if (std::find(out.begin(), out.end(), check) == out.end()) out.push_back(check);
  return out;
}

Result<model::SessionCreateCommand> session_of(const Call& call) {
  SessionBody body;
  if (!call.body().empty()) {
    MESH_TRY(given, call.body_as<SessionBody>());
    body = std::move(given);
  }
  if (body.node.empty() && call.is_forwarded())
    return error(Code::Invalid, "Node: required, because this agent is not a node of \"{}\"", call.view().datacenter);
  model::SessionCreateCommand command;
  model::Session& session = command.session;
  session.name = std::move(body.name);
  session.node = body.node.empty() ? call.view().local.node().id.text() : body.node;
  session.lock_delay = lock_delay_of(body);
  session.behavior = body.behavior;
  session.ttl = std::move(body.ttl);
  session.node_checks = node_checks_of(body);
  session.service_checks = std::move(body.service_checks);
  return command;
}

void write_sessions(JsonWriter& out, const std::vector<model::Session>& sessions) {
  out.begin_list();
  for (const model::Session& session : sessions) write_json(out, session);
  out.end_list();
}

net::HttpResponse list_of(const Call& call, const std::vector<model::Session>& sessions) {
  return call.json([&sessions](JsonWriter& out) { write_sessions(out, sessions); });
}

bool render_sessions(JsonWriter& out, const model::KvReadResponse& response, const model::Catalog& /*catalog*/) {
  write_sessions(out, response.sessions);
  return true;
}

void answer_sessions(Call& call, model::KvReadResponse answer) {
  if (call.refuse_if_full(answer.sessions.size() * kSessionJsonBytes)) return;
  reply_stored(call, list_of(call, answer.sessions), answer);
}

void read_sessions(std::unique_ptr<Call> call, model::KvSubject subject) {
  auto request = stored_request(*call);
  if (!request.ok()) return call->fail(request.error());
  request->subject = subject;
  if (subject != model::KvSubject::Sessions) request->key = call->argument(0);
  read_stored(std::move(call), std::move(request).value(), answer_sessions, render_sessions);
}

}  // namespace

void handlers::session_create(std::unique_ptr<Call> call) {
  auto command = session_of(*call);
  if (!command.ok()) return call->fail(command.error());
  apply(std::move(call), model::make_command(std::move(command).value()), [](Call& done, const model::CommandResult& result) {
    SessionAnswer answer;
    answer.id = result.id;
    done.reply_message(answer);
  });
}

void handlers::session_destroy(std::unique_ptr<Call> call) {
  model::SessionEndCommand command;
  command.ids = {call->argument(0)};
  apply(std::move(call), model::make_command(std::move(command)));
}

void handlers::session_renew(std::unique_ptr<Call> call) {
  if (const Status known = call->check_datacenter(); !known.ok()) return call->fail(known.error());
  if (!call->permits({model::AclResource::Session, model::AclAccess::Write, {}, model::Need::Of::Some})) return;
  model::SessionRenewRequest request;
  request.id = call->argument(0);
  request.token = call->caller().token;
  const auto respond = [](std::unique_ptr<Call> done, const model::SessionRenewResponse& renewed) { done->reply(list_of(*done, {renewed.session})); };
  // Consul's Go client stops renewing if a renewal fails after the TTL has passed, although the session still exists.
  const Duration timeout = std::max(kWriteTime, call->reconnect_wait());
  ask_servers<model::SessionRenewResponse>(std::move(call), model::kSessionRenewPath, encode(request), timeout, respond);
}

void handlers::session_info(std::unique_ptr<Call> call) { read_sessions(std::move(call), model::KvSubject::Session); }
void handlers::session_node(std::unique_ptr<Call> call) { read_sessions(std::move(call), model::KvSubject::NodeSessions); }
void handlers::session_list(std::unique_ptr<Call> call) { read_sessions(std::move(call), model::KvSubject::Sessions); }

}  // namespace mesh::agent
