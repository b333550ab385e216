// Handlers of the key-value store. Entries live on the servers; blocking happens there.
#include "agent/http_api/call.h"
#include "agent/http_api/routes.h"
#include "base/schema/message_json.h"
#include "base/text/utf8.h"
#include "model/kv/kv.h"
#include "model/names.h"
#include "model/rpc/txn.h"

namespace mesh::agent {
namespace {

// Of a key or a prefix of keys. Answers are JSON, which cannot show other bytes than UTF-8; control characters are refused as
// Consul refuses them in a URL.
Status check_key_text(std::string_view key) {
  if (!is_utf8(key)) return error(Code::Invalid, "key: is not UTF-8");
  if (const auto fault = model::text_fault(key, key.size()); !fault.empty()) return error(Code::Invalid, "key: {}", fault);
  return {};
}

Status check_key(std::string_view key) {
  if (key.empty()) return error(Code::Invalid, "Missing key name");
  if (key.size() > model::kKvKeyMax) {
    return error(Code::Invalid, "key: {} bytes, at most {} are allowed", key.size(), model::kKvKeyMax);
  }
  return check_key_text(key);
}

Result<model::KvReadRequest> read_request(const Call& call) {
  MESH_TRY(request, stored_request(call));
  request.key = call.argument(0);
  request.recurse = call.target().flag("recurse");
  request.keys_only = call.target().flag("keys");
  const net::QueryParameters& query = call.target().query;
  // Consul also accepts its original misspelling.
  request.separator = std::string(query.get("separator").value_or(query.get("seperator").value_or("")));
  if (!request.recurse && !request.keys_only) MESH_TRY_STATUS(check_key(request.key));
  MESH_TRY_STATUS(check_key_text(request.key));
  return request;
}

net::HttpResponse raw_value(model::KvReadResponse& answer) {
  net::HttpResponse response;
  response.headers.add("Content-Type", "text/plain; charset=utf-8");
  response.headers.add("X-Content-Type-Options", "nosniff");
  response.headers.add("Content-Security-Policy", "sandbox");
  response.body = std::move(answer.entries.front().value);
  return response;
}

void write_entries_or_keys(JsonWriter& out, const model::KvReadResponse& answer) {
  out.begin_list();
  for (const std::string& key : answer.keys) out.string(key);
  for (const model::KvEntry& entry : answer.entries) write_json(out, entry);
  out.end_list();
}

bool render_kv_listing(JsonWriter& out, const model::KvReadResponse& answer, const model::Catalog& /*catalog*/) {
  write_entries_or_keys(out, answer);
  return true;
}

// Values are in base64 there.
std::size_t json_bytes(const model::KvReadResponse& answer) {
  std::size_t bytes = 0;
  for (const std::string& key : answer.keys) bytes += key.size();
  for (const model::KvEntry& entry : answer.entries) bytes += entry.key.size() + entry.value.size() / 3 * 4;
  return bytes;
}

void answer_read(Call& call, model::KvReadResponse answer) {
  if (call.refuse_if_full(json_bytes(answer))) return;
  net::HttpResponse response;
  const bool empty = answer.entries.empty() && answer.keys.empty();
  if (empty) answer.filtered = false;  // it would reveal that hidden keys exist
  if (empty && !(call.target().flag("keys") && call.argument(0).empty())) {  // as in Consul, the root always has a list
    response.status = 404;
  } else if (call.target().flag("raw") && !call.target().flag("recurse") && !answer.entries.empty()) {
    response = raw_value(answer);
  } else {
    response = call.json([&answer](JsonWriter& out) { write_entries_or_keys(out, answer); });
  }
  reply_stored(call, std::move(response), answer);
}

Status check_one_of(const net::QueryParameters& query) {
  const int given = static_cast<int>(query.has("cas")) + static_cast<int>(query.has("acquire")) + static_cast<int>(query.has("release"));
  return given <= 1 ? Status() : error(Code::Invalid, "cas, acquire and release are mutually exclusive; specify only one");
}

Result<model::KvCommand> put_command(Call& call) {
  MESH_TRY_STATUS(check_key(call.argument(0)));
  MESH_TRY_STATUS(check_one_of(call.target().query));
  MESH_TRY(flags, call.target().number("flags"));
  MESH_TRY(cas, call.target().number("cas"));
  model::KvCommand command;
  command.op = cas ? model::KvOp::Cas : model::KvOp::Set;
  command.key = call.argument(0);
  command.flags = flags.value_or(0);
  command.index = cas.value_or(0);
  command.value = call.take_body();
  for (const auto& [parameter, op] : {std::pair("acquire", model::KvOp::Lock), std::pair("release", model::KvOp::Unlock)}) {
    const auto session = call.target().query.get(parameter);
    if (!session) continue;
    if (session->empty()) return error(Code::Invalid, "{}: needs the ID of a session", parameter);
    command.op = op;
    command.session = std::string(*session);
  }
  return command;
}

Result<model::KvCommand> delete_command(Call& call) {
  MESH_TRY_STATUS(call.check_datacenter());
  MESH_TRY(cas, call.target().number("cas"));
  const bool recurse = call.target().flag("recurse");
  if (cas && recurse) return error(Code::Invalid, "cas and recurse are mutually exclusive; specify only one");
  if (!recurse) MESH_TRY_STATUS(check_key(call.argument(0)));
  MESH_TRY_STATUS(check_key_text(call.argument(0)));
  model::KvCommand command;
  command.op = recurse ? model::KvOp::DeleteTree : cas ? model::KvOp::DeleteCas : model::KvOp::Delete;
  command.key = call.argument(0);
  command.index = cas ? model::index_for_delete_cas(*cas) : 0;
  return command;
}

// Atomic up to the limit of a transaction. A larger tree takes several commands, because a single one would stall the servers.
void delete_tree(std::unique_ptr<Call> call, model::KvCommand command, std::size_t step = 1) {
  command.index = model::kTxnTreeKeysMax;
  apply_then(std::move(call), model::make_command(command), [command, step](std::unique_ptr<Call> goes_on, const model::CommandResult& result) {
    if (!result.applied) return delete_tree(std::move(goes_on), command, step + 1);
    net::HttpResponse response = json_response("true", goes_on->target());
    if (step > 1)
      response.headers.set("X-Mesh-Warning", fmt::format("the keys were deleted in {} steps: one write can delete at most {}", step, model::kTxnTreeKeysMax));
    goes_on->reply(std::move(response));
  });
}

}  // namespace

void handlers::kv_get(std::unique_ptr<Call> call) {
  auto request = read_request(*call);
  if (!request.ok()) return call->fail(request.error());
  const RenderStored render = request->recurse || request->keys_only ? &render_kv_listing : nullptr;
  read_stored(std::move(call), std::move(request).value(), answer_read, render);
}

void handlers::kv_put(std::unique_ptr<Call> call) {
  if (call->body().size() > model::kKvValueMax) {
    net::HttpResponse response = error_response(error(Code::Invalid, "Value is too large ({} > {} bytes)",
                                                      call->body().size(), model::kKvValueMax));
    response.status = 413;
    return call->reply(std::move(response));
  }
  auto command = put_command(*call);
  if (!command.ok()) return call->fail(command.error());
  apply(std::move(call), model::make_command(std::move(command).value()));
}

void handlers::kv_delete(std::unique_ptr<Call> call) {
  auto command = delete_command(*call);
  if (!command.ok()) return call->fail(command.error());
  if (command->op == model::KvOp::DeleteTree) return delete_tree(std::move(call), std::move(command).value());
  apply(std::move(call), model::make_command(std::move(command).value()));
}

}  // namespace mesh::agent
