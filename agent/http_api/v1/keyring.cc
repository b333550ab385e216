// Handlers of the keys of gossip: /v1/operator/keyring, as Consul's. What is answered holds the keys themselves, and
// whoever has them can say of any host that it failed: so reading needs a token, too, or root.
#include "agent/http_api/v1/bodies.h"
#include "agent/http_api/call.h"
#include "agent/http_api/routes.h"

namespace mesh::agent {
namespace {

KeyringAnswer answer_of(const AgentView& view, const model::KeyringResponse& response) {
  KeyringAnswer out;
  out.datacenter = view.datacenter;
  out.nodes = static_cast<std::uint32_t>(response.nodes.size());
  for (const model::KeyringNode& node : response.nodes) {
    if (!node.fault.empty()) out.messages[node.name] = node.fault;
  }
  for (const model::KeyringKey& key : response.keys) {
    out.keys[key.key] = key.nodes;
    if (key.users != 0) out.primary_keys[key.key] = key.users;
    out.ids[key.key] = key.id;
  }
  if (!response.keys.empty()) out.primary = response.keys.front().id;
  return out;
}

void ask(std::unique_ptr<Call> call, model::KeyringRequest request) {
  request.token = call->caller().token;
  const auto respond = [](std::unique_ptr<Call> done, const model::KeyringResponse& response) {
    done->reply(done->json([&](JsonWriter& out) {
      out.begin_list();
      write_json(out, answer_of(done->view(), response));
      out.end_list();
    }));
  };
  ask_servers<model::KeyringResponse>(std::move(call), model::kKeyringPath, encode(request), kWriteTime, respond);
}

void change(std::unique_ptr<Call> call, model::KeyringOp op) {
  auto body = call->body_as<KeyringBody>();
  if (!body.ok()) return call->fail(body.error());
  model::KeyringRequest request;
  request.op = op;
  request.key = std::move(body->key);
  request.force = call->target().flag("force");
  ask(std::move(call), std::move(request));
}

}  // namespace

void handlers::keyring_list(std::unique_ptr<Call> call) { ask(std::move(call), model::KeyringRequest()); }
void handlers::keyring_install(std::unique_ptr<Call> call) { change(std::move(call), model::KeyringOp::Install); }
void handlers::keyring_use(std::unique_ptr<Call> call) { change(std::move(call), model::KeyringOp::Use); }
void handlers::keyring_remove(std::unique_ptr<Call> call) { change(std::move(call), model::KeyringOp::Remove); }

}  // namespace mesh::agent
