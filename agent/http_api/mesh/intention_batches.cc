#include "agent/http_api/mesh/intention_batches.h"

#include <algorithm>
#include <initializer_list>
#include <optional>
#include <string_view>

#include "agent/http_api/mesh/fresh_view.h"
#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/routes.h"
#include "model/rpc/intention_batch.h"
#include "net/url.h"

namespace mesh::agent {
namespace {

static_assert(model::kPlannedBodyBytesMax == kBodyBytesMax && model::kPlannedBodyValuesMax == kBodyValuesMax);

// A misspelled field would drop a deletion or a condition.
Status check_batch_fields(const JsonValue& object, std::initializer_list<std::string_view> known) {
  if (!object.is_object()) return error(Code::Invalid, "{} where an object is expected", object.describe());
  for (const auto& member : object.members())
    if (std::ranges::count(known, member.first) == 0)
      return error(Code::Invalid, "unknown field {:?}; use {} or {}", member.first, *known.begin(),
                   *(known.end() - 1));
  return {};
}

Result<std::optional<std::uint64_t>> batch_item_cas(const JsonValue& item) {
  const JsonValue& cas = item.at("CAS");
  if (cas.is_null() || cas.unsigned_integer()) return cas.unsigned_integer();
  return error(Code::Invalid, "CAS: {} is not an index", cas.describe());
}

Status add_batch_write(const JsonValue& item, model::IntentionBatchCommand& batch) {
  MESH_TRY_STATUS(check_batch_fields(item, {"Intention", "CAS"}));
  if (!item.at("Intention").is_object()) return error(Code::Invalid, "Intention: required");
  MESH_TRY(cas, batch_item_cas(item));
  MESH_TRY(rule, intention_from_request(item.at("Intention")));
  rule.id.clear();
  if (rule.destination.empty()) rule.destination = batch.destination;
  batch.writes.push_back({.intention = std::move(rule), .cas = cas});
  return {};
}

Status add_batch_deletion(const JsonValue& item, model::IntentionBatchCommand& batch) {
  MESH_TRY_STATUS(check_batch_fields(item, {"SourceName", "CAS"}));
  MESH_TRY(cas, batch_item_cas(item));
  batch.deletions.push_back(
      {.source = item.string_at("SourceName"), .destination = batch.destination, .cas = cas});
  return {};
}

Result<model::IntentionBatchCommand> requested_batch(Call& call) {
  MESH_TRY_STATUS(call.check_datacenter());
  const std::string destination(call.target().query.get("destination").value_or(""));
  if (destination.empty()) return error(Code::Invalid, "required query parameter 'destination' is not set");
  MESH_TRY_STATUS(call.rights().require(model::intentions_to(destination, model::AclAccess::Write)));
  MESH_TRY(cas, call.target().number("cas"));
  MESH_TRY(body, call.json_body());
  MESH_TRY(batch, intention_batch_from(body, destination));
  batch.cas = cas;
  batch.by = user_of(call);
  MESH_TRY_STATUS(check_atomic(call, batch));
  return batch;
}

void write_requested_batch(std::unique_ptr<Call> call) {
  auto batch = requested_batch(*call);
  if (!batch.ok()) return call->fail(batch.error());
  agent::apply(std::move(call), model::make_command(std::move(*batch)));
}

}  // namespace

Result<model::IntentionBatchCommand> intention_batch_from(const JsonValue& body,
                                                          const std::string& destination) {
  MESH_TRY_STATUS(check_batch_fields(body, {"Writes", "Deletions"}));
  model::IntentionBatchCommand batch{.destination = destination};
  for (const auto& [name, list] : body.members()) {
    if (!list.is_null() && !list.is_list())
      return error(Code::Invalid, "{}: {} where a list is expected", name, list.describe());
    const auto add = name == "Writes" ? add_batch_write : add_batch_deletion;
    for (std::size_t i = 0; i < list.items().size(); ++i)
      MESH_TRY_STATUS(add(list.items()[i], batch).context("{}[{}]", name, i));
  }
  MESH_TRY_STATUS(model::check_shape(batch));
  return batch;
}

Status check_atomic(const Call& call, const model::IntentionBatchCommand& batch) {
  // Our own servers must decode the command to pass it on.
  if (call.is_forwarded()) MESH_TRY_STATUS(model::check_atomic(call.parts().catch_up.view()->catalog, {}));
  return model::check_atomic(call.view().catalog, batch);
}

Result<model::PlannedRequest> planned_request(const model::Catalog& catalog,
                                              const model::IntentionBatchCommand& batch) {
  MESH_TRY_STATUS(model::check_atomic(catalog, batch));
  return model::request_for(batch, net::percent_encode(batch.destination, net::Slash::Keep));
}

model::IntentionBatchCommand batch_of(const std::vector<model::Command>& commands) {
  model::IntentionBatchCommand batch;
  for (const model::Command& command : commands) {
    if (const auto* write = command.intention_upsert()) {
      batch.destination = write->intention.destination;
      batch.writes.push_back({.intention = write->intention, .cas = write->cas});
      batch.writes.back().intention.id.clear();
    } else {
      batch.destination = command.intention_delete()->destination;
      batch.deletions.emplace_back(*command.intention_delete()).by.clear();
    }
  }
  return batch;
}

void handlers::intention_batch(std::unique_ptr<Call> call) {
  if (has_level(*call, model::kAtomicWritesLevel)) return write_requested_batch(std::move(call));
  // Clients fall back to single writes, so an outdated copy of the level must not decide that.
  with_fresh_view(std::move(call), kWriteTime, write_requested_batch);
}

}  // namespace mesh::agent
