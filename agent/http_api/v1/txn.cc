// The handler of transactions: /v1/txn. One that only reads is a read of the servers, any other a command.
#include "base/text/message_decoder.h"
#include "model/acl/credentials.h"
#include "model/rpc/txn.h"

#include "agent/http_api/call.h"
#include "agent/http_api/mesh/fresh_view.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/bodies.h"
#include "agent/http_api/v1/shapes.h"
#include "base/ascii.h"
#include "model/names.h"
#include "model/service/consul_proxy.h"

namespace mesh::agent {
namespace {

Result<model::ServiceInstance> txn_instance(const JsonValue& json, model::TxnVerb verb, const model::Catalog& catalog, std::string_view node, model::TopicSet& read) {
  MESH_TRY(definition, from_request_json<model::ServiceDefinition>(json, {.allow_idle = true}));
  reconcile_catalog_port(catalog, node, definition, read);
  const auto faults = verb == model::TxnVerb::Set || verb == model::TxnVerb::Cas ? model::service_definition_faults(definition) : std::vector<std::string>();
  if (!faults.empty()) return error(Code::Invalid, "Service: {}", faults.front());
  model::retain_proxy_json(json, definition, model::Owner::Catalog);
  return model::without_host_settings(model::instance_of(definition, {}));
}

// kind: KV, Node, Service or Check, which is also the name of the row inside.
Result<model::TxnOp> txn_op_of(std::string_view kind, const JsonValue& json, const model::Catalog& catalog, model::TopicSet& read) {
  const auto verb = enum_from_text<model::TxnVerb>(json.at("Verb", same_text).string().value_or(""));
  if (!verb) return error(Code::Invalid, "Verb: {} is not a known verb; see docs/reference/api.md", json.at("Verb", same_text).describe());
  const JsonValue& inner = kind == "KV" ? json : json.at(kind, same_text);
  const std::string_view index_name = kind == "KV" ? "Index" : "ModifyIndex";
  const JsonValue& index = inner.at(index_name, same_text);
  // Reading it as 0 would turn an update into a creation.
  if (!index.is_null() && !index.unsigned_integer())
    return error(Code::Invalid, "{}: {} is not a whole number from 0 to 2^64-1", index_name, index.describe());
  model::TxnOp op{.verb = *verb, .index = index.unsigned_integer().value_or(0)};
  if (op.verb == model::TxnVerb::DeleteCas) op.index = model::index_for_delete_cas(op.index);
  if (kind == "KV") {
    MESH_TRY(entry, from_request_json<model::KvEntry>(inner));
    if (const std::string fault = model::text_fault(entry.key, model::kKvKeyMax); !fault.empty()) return error(Code::Invalid, "Key {}", fault);
    op.row.kv = std::move(entry);
  } else if (kind == "Node") {
    MESH_TRY(node, from_request_json<model::Node>(inner));
    op.row.node = std::move(node);
  } else if (kind == "Service") {
    MESH_TRY(instance, txn_instance(inner, *verb, catalog, json.at("Node", same_text).string().value_or(""), read));
    op.row.service = std::move(instance);
  } else {
    MESH_TRY(check, from_request_json<model::Check>(inner, {.allow_idle = true}));
    op.row.check = std::move(check);
  }
  if (op.row.service || op.row.check) op.row.node = model::Node{.name = std::string((op.row.check ? inner : json).at("Node", same_text).string().value_or(""))};
  return op;
}

Result<model::TxnCommand> txn_of(const Call& call, model::TopicSet& read) {
  MESH_TRY_STATUS(call.check_datacenter());
  MESH_TRY(json, call.any_json_body());
  if (!json.is_list()) return error(Code::Invalid, "body: {} where a list of operations is expected", json.describe());
  model::TxnCommand txn;
  for (const JsonValue& item : json.items()) {
    const std::size_t index = txn.ops.size();
    for (const std::string_view kind : {"KV", "Node", "Service", "Check"}) {
      if (item.at(kind, same_text).is_null()) continue;
      MESH_TRY(op, txn_op_of(kind, item.at(kind, same_text), call.view().catalog, read).context("operation {}", index));
      txn.ops.push_back(std::move(op));
    }
    if (txn.ops.size() != index + 1) return error(Code::Invalid, "operation {} needs one of KV, Node, Service and Check", index);
    if (txn.ops.size() > model::kTxnOpsMax) break;
  }
  return txn;
}

// Empty: it is not.
std::string why_too_large(const model::TxnCommand& txn) {
  if (txn.ops.size() > model::kTxnOpsMax) return fmt::format("Transaction contains too many operations (more than {})", model::kTxnOpsMax);
  for (const model::TxnOp& op : txn.ops)
    if (op.row.kv && op.row.kv->value.size() > model::kKvValueMax)
      return fmt::format("Value for key \"{}\" is too large ({} > {} bytes)", op.row.kv->key, op.row.kv->value.size(), model::kKvValueMax);
  return {};
}

// As the transaction has it, or else this agent.
const model::ServiceInstance* instance_checked(const model::Catalog& catalog, const model::TxnOutcome& outcome, const model::Check& check) {
  for (const model::TxnRow& row : outcome.rows)
    if (row.service && row.service->node_id == check.node_id && row.service->id == check.service_id) return &*row.service;
  return catalog.instance(check.node_id, check.service_id);
}

// Consul returns a transaction's rows as they are stored, with null for these collections if they are empty.
void write_with_null_collections(JsonWriter& out, std::string_view object) {
  const auto json = parse_json(object, {.size_max = object.size()});
  if (!json.ok()) return out.raw(object);
  out.begin_object();
  for (const auto& [name, value] : json->members()) {
    const bool nullable = name == "TaggedAddresses" || name == "Meta" || name == "Tags" || name == "ServiceTags";
    out.key(name);
    nullable && value.items().empty() && value.members().empty() ? out.null() : write_json(out, value);
  }
  out.end_object();
}

std::string txn_catalog_json(const model::Rights& rights, const model::Catalog& catalog, const model::TxnOutcome& outcome, const model::TxnRow& row) {
  std::string text;
  JsonWriter out(text);
  if (row.service) write_instance(out, *row.service);
  else if (row.check) write_check(out, rights, *row.check, row.node.value_or(model::Node{}).name, instance_checked(catalog, outcome, *row.check));
  else write_node(out, row.node.value_or(model::Node{}));
  return text;
}

void write_txn_row(JsonWriter& out, const model::Rights& rights, const model::Catalog& catalog, const model::TxnOutcome& outcome, const model::TxnRow& row) {
  out.begin_object();
  out.key(row.kv ? "KV" : row.service ? "Service" : row.check ? "Check" : "Node");
  if (row.kv) write_json(out, *row.kv);
  else write_with_null_collections(out, txn_catalog_json(rights, catalog, outcome, row));
  out.end_object();
}

// The state machine's messages are replicated and cannot change.
model::TxnError in_consul_words(model::TxnError failure) {
  if (message_reports(failure.what, ErrorCause::MissingSession)) failure.what += ": missing session";
  return failure;
}

void write_txn_outcome(JsonWriter& out, const model::Rights& rights, const model::Catalog& catalog, const model::TxnOutcome& outcome) {
  const bool failed = !outcome.errors.empty();
  out.begin_object();
  out.key(failed ? "Results" : "Errors");
  out.null();
  out.key(failed ? "Errors" : "Results");
  out.begin_list();
  for (const model::TxnError& one : outcome.errors) write_json(out, in_consul_words(one));
  for (const model::TxnRow& row : outcome.rows) write_txn_row(out, rights, catalog, outcome, row);
  out.end_list();
  out.end_object();
}

net::HttpResponse txn_response(Call& call, const model::TxnOutcome& outcome) {
  // This agent does not know the caller's permissions in a sibling.
  const model::Rights rights = call.is_forwarded() ? model::Rights::of_rules({}) : call.rights();
  net::HttpResponse response = call.json([&](JsonWriter& out) { write_txn_outcome(out, rights, call.view().catalog, outcome); });
  if (!outcome.errors.empty()) response.status = 409;
  return response;
}

// The services whose tags the response needs for its checks.
model::TopicSet missing_txn_topics(const model::Catalog& catalog, const model::TxnOutcome& outcome) {
  model::TopicSet topics;
  for (const model::TxnRow& row : outcome.rows) {
    if (!row.check || row.check->service_id.empty() || instance_checked(catalog, outcome, *row.check) != nullptr) continue;
    if (auto topic = model::Topic::service(row.check->service_name); !catalog.holds(topic)) topics.insert(std::move(topic));
  }
  return topics;
}

void answer_txn(std::unique_ptr<Call> call, const model::CommandResult& result) {
  if (!result.txn)
    return call->fail(error(Code::Internal, "the transaction was {} at index {}, but the response with its results was lost", result.applied ? "applied" : "rolled back", result.index));
  model::TopicSet topics = missing_txn_topics(call->view().catalog, *result.txn);
  if (topics.empty()) return call->reply(txn_response(*call, *result.txn));
  // A transaction that was applied is reported as a success, even without the tags.
  CatchUp& catch_up = call->parts().catch_up;
  catch_up.load(std::move(topics), [call = std::move(call), outcome = *result.txn](const Result<AgentViewPtr>& view) {
    if (view.ok()) call->set_view(*view);
    call->reply(txn_response(*call, outcome));
  });
}

bool render_txn_read(JsonWriter& out, const model::KvReadResponse& answer, const model::Catalog& catalog) {
  if (!answer.txn.errors.empty() || !missing_txn_topics(catalog, answer.txn).empty()) return false;
  if (std::ranges::any_of(answer.txn.rows, [](const model::TxnRow& row) { return row.check && may_have_credentials(*row.check); })) return false;
  write_txn_outcome(out, model::Rights(), catalog, answer.txn);
  return true;
}

void answer_txn_read(std::unique_ptr<Call> call, model::KvReadResponse answer) {
  model::TopicSet topics = missing_txn_topics(call->view().catalog, answer.txn);
  if (topics.empty()) return reply_stored(*call, txn_response(*call, answer.txn), answer);
  with_topics(std::move(call), std::move(topics), [read = std::move(answer)](std::unique_ptr<Call> loaded) {
    reply_stored(*loaded, txn_response(*loaded, read.txn), read);
  });
}

void run_txn(std::unique_ptr<Call> call, bool is_fresh) {
  model::TopicSet read;
  auto txn = txn_of(*call, read);
  if (!txn.ok()) return call->fail(txn.error());
  if (const std::string why = why_too_large(*txn); !why.empty()) return call->reply(plain_text(413, why));
  if (!read.empty() && !is_fresh && !model::only_reads(*txn))
    return with_fresh_topics(std::move(call), std::move(read), [](std::unique_ptr<Call> fresh) { run_txn(std::move(fresh), true); });
  if (!model::only_reads(*txn)) return apply_then(std::move(call), model::make_command(std::move(*txn)), answer_txn);
  auto request = stored_request(*call);
  if (!request.ok()) return call->fail(request.error());
  request->subject = model::KvSubject::Txn;
  request->min_index = 0;
  request->txn = std::move(*txn);
  read_stored_then(std::move(call), std::move(*request), &answer_txn_read, &render_txn_read);
}

}  // namespace

void handlers::txn(std::unique_ptr<Call> call) { run_txn(std::move(call), false); }

}  // namespace mesh::agent
