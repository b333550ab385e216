#include "model/plan/intention_requests.h"

#include <map>
#include <optional>
#include <utility>

#include "base/schema/message_json.h"
#include "model/names.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(PlannedRequest, MESH_PLANNED_REQUEST_FIELDS)

namespace {

std::string batch_body(const IntentionBatchCommand& batch) {
  std::string body;
  JsonWriter out(body);
  const auto end_item = [&out](std::optional<std::uint64_t> cas) {
    if (cas) {
      out.key("CAS");
      out.raw(std::to_string(*cas));
    }
    out.end_object();
  };
  out.begin_object();
  out.key("Writes");
  out.begin_list();
  for (const IntentionUpsertCommand& write : batch.writes) {
    out.begin_object();
    out.key("Intention");
    write_json(out, write.intention);
    end_item(write.cas);
  }
  out.end_list();
  out.key("Deletions");
  out.begin_list();
  for (const IntentionDeleteCommand& deletion : batch.deletions) {
    out.begin_object();
    out.key("SourceName");
    out.string(deletion.source);
    end_item(deletion.cas);
  }
  out.end_list();
  out.end_object();
  return body;
}

}  // namespace

std::vector<IntentionBatchCommand> batch_by_destination(
    const std::vector<IntentionUpsertCommand>& writes, const std::vector<IntentionDeleteCommand>& deletions) {
  std::map<std::string, IntentionBatchCommand, NameLess> named;
  IntentionBatchCommand wildcard{.destination = std::string(kAnyService)};
  const auto batch_for = [&](const std::string& destination) -> IntentionBatchCommand& {
    if (destination == kAnyService) return wildcard;
    return named.try_emplace(destination, IntentionBatchCommand{.destination = destination}).first->second;
  };
  for (const IntentionUpsertCommand& write : writes)
    batch_for(write.intention.destination).writes.push_back(write);
  for (const IntentionDeleteCommand& deletion : deletions)
    batch_for(deletion.destination).deletions.push_back(deletion);

  const bool changes_wildcard = !wildcard.writes.empty() || !wildcard.deletions.empty();
  std::vector<IntentionBatchCommand> batches, later;
  for (auto& [destination, batch] : named) {
    if (changes_wildcard && !batch.deletions.empty())
      later.push_back({.destination = destination, .deletions = std::exchange(batch.deletions, {})});
    if (!batch.writes.empty() || !batch.deletions.empty()) batches.push_back(std::move(batch));
  }
  if (changes_wildcard) batches.push_back(std::move(wildcard));
  batches.insert(batches.end(), later.begin(), later.end());
  return batches;
}

Result<PlannedRequest> request_for(const IntentionBatchCommand& batch, std::string_view escaped_destination) {
  PlannedRequest request{"PUT", fmt::format("/v1/mesh/intentions?destination={}", escaped_destination),
                         batch_body(batch)};
  if (batch.cas) request.path += fmt::format("&cas={}", *batch.cas);
  if (parse_json(request.body, {.size_max = kPlannedBodyBytesMax, .values_max = kPlannedBodyValuesMax}).ok())
    return request;
  return error(Code::Unsupported, "the changes to the intentions of {} are too large for one request",
               batch.destination)
      .because(ErrorCause::NoAtomicWrite);
}

}  // namespace mesh::model
