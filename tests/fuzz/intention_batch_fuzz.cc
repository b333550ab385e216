// The body of PUT /v1/mesh/intentions?destination=db. An accepted batch concerns only that destination, and
// the request that meshctl generates for it reads back as the same batch.
#include <cstdint>
#include <string_view>

#include "agent/http_api/mesh/intention_batches.h"
#include "base/check.h"
#include "model/names.h"
#include "model/rpc/intention_batch.h"
#include "server/rpc/validate.h"

using namespace mesh;

namespace {

Result<model::IntentionBatchCommand> read_intention_batch(std::string_view body) {
  MESH_TRY(json, parse_json(body));
  return agent::intention_batch_from(json, "db");
}

// A deletion must match the rule that a write with the same spelling has stored.
void check_source_spelling(const JsonValue& name) {
  const JsonValue source(JsonMembers{{"SourceName", name}});
  const JsonValue rule(JsonMembers{{"SourceName", name}, {"Action", JsonValue(std::string("deny"))}});
  const JsonValue write(JsonMembers{{"Intention", rule}});
  const auto batch = agent::intention_batch_from(
      JsonValue(JsonMembers{{"Writes", JsonValue(std::vector<JsonValue>{write})},
                            {"Deletions", JsonValue(std::vector<JsonValue>{source})}}),
      "db");
  if (batch.ok()) CHECK(batch->writes.front().intention.source == batch->deletions.front().source);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view body(reinterpret_cast<const char*>(data), size);
  const auto batch = read_intention_batch(body);
  if (!batch.ok()) {
    CHECK(batch.error().code == Code::Invalid, "{}", batch.error().message);
    return 0;
  }
  CHECK(batch->destination == "db" && !batch->replace);
  for (const model::IntentionUpsertCommand& write : batch->writes)
    CHECK(model::same_name(write.intention.destination, "db") && write.intention.id.empty());
  const JsonValue json = parse_json(body).value();
  for (const JsonValue& item : json.at("Deletions").items()) check_source_spelling(item.at("SourceName"));

  const model::Command command = model::make_command(*batch);
  if (!server::validate(command).ok()) return 0;
  const auto sent = decode<model::IntentionBatchCommand>(encode(*batch));
  CHECK(sent.ok() && *sent == *batch, "the servers read another batch");
  const auto again = read_intention_batch(model::request_for(*batch, "db").value().body);
  CHECK(again.ok() && *again == *batch, "another batch came back");
  return 0;
}
