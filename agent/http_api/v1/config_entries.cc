// Handlers of configuration entries: where requests to a service go. Reads from the view, writes by the servers.
#include "agent/http_api/call.h"
#include "agent/http_api/ignored_fields.h"
#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/service_intentions.h"
#include "agent/http_api/v1/shapes.h"
#include "base/telemetry/log.h"
#include "model/acl/attribution.h"
#include "model/acl/delegation.h"
#include "model/routing/config_entry.h"
#include "model/routing/entry_json.h"
#include "model/routing/gateway_status.h"
#include "model/rpc/entry_level.h"
#include "model/acl/permit.h"
#include "model/policy/service_intentions.h"

namespace mesh::agent {
namespace {

Result<std::string> kind_in(const Call& call) {
  MESH_TRY(json, call.json_body());
  const JsonValue* kind = json.find("Kind") != nullptr ? json.find("Kind") : json.find("kind");
  if (kind == nullptr) return error(Code::Invalid, "Kind: required");
  return std::string(kind->string().value_or(""));
}

// A name that is not known is refused: who sets a field is not to believe that it does something.
Result<model::ConfigPutCommand> put_command(const Call& call, const std::string& kind) {
  MESH_TRY(cas, call.target().number("cas"));
  MESH_TRY_STATUS(model::config_kind(kind));
  MESH_TRY(json, call.json_body());
  std::vector<std::string> ignored;
  MESH_TRY(entry, model::read_entry(json, ignored));
  if (!ignored.empty()) LOG_WARN("fields of a config entry have no effect", {"kind", kind}, {"name", entry.name}, {"fields", field_list(ignored)});
  model::ConfigPutCommand command;
  command.entry = std::move(entry);
  command.cas = cas.has_value();
  command.index = cas.value_or(0);
  command.by = user_of(call);
  return command;
}

Result<model::ConfigDeleteCommand> delete_entry_command(const Call& call) {
  MESH_TRY(cas, call.target().number("cas"));
  MESH_TRY(kind, model::config_kind(call.argument(0)));
  model::ConfigDeleteCommand command;
  command.kind = kind;
  command.name = call.argument(1);
  command.cas = cas.has_value();
  command.index = cas.value_or(0);
  command.by = user_of(call);
  return command;
}

// Who goes through all of Consul's kinds finds no entry of those that are not here.
Result<model::ConfigKind> kind_to_read(std::string_view text) { return model::is_foreign_kind(text) ? model::ConfigKind::None : model::config_kind(text); }

void write_config_entry(JsonWriter& out, Reading& reading, const model::ConfigEntry& entry) {
  model::ConfigEntry shown = model::redacted(reading.rights(), reading.catalog(), entry);
  if (reading.target().flag("nanoseconds")) shown.numeric_durations = true;
  const JsonValue json = consul_entry_json(shown);
  out.begin_object();
  for (const auto& [name, value] : json.members()) {
    out.key(name);
    write_json(out, value);
  }
  // A sibling sends the entries of one kind, so the gateways of its routes are unknown.
  if (reading.target().sibling.empty()) write_gateway_status(out, reading.catalog(), entry);
  out.end_object();
}

void answer_written(Call& call, const model::CommandResult& result, std::string_view warning) {
  net::HttpResponse response = json_response(result.applied ? "true" : "false", call.target());
  if (result.applied && !warning.empty()) {
    constexpr std::size_t kWarningBytesMax = 2048;
    std::string text(warning.substr(0, kWarningBytesMax));
    std::ranges::replace_if(text, [](char c) { return c < ' ' || c > '~'; }, '?');  // it may come from a sibling
    LOG_WARN("a config entry was stored without one of its settings", {"entry", result.id}, {"why", text});
    response.headers.set("X-Mesh-Warning", text);
  }
  call.reply(std::move(response));
}

// Without a compare-and-set Consul answers an empty object.
void answer_deleted(Call& call, const model::CommandResult&) { call.reply_json("{}"); }

}  // namespace

Status handlers::config_list(Reading& reading) {
  if (reading.argument(0) == model::kServiceIntentions) return list_service_intentions(reading);
  MESH_TRY(kind, kind_to_read(reading.argument(0)));
  if (!reading.newer(reading.catalog().config_index())) return {};
  MESH_TRY(selection, Selection::of(reading));
  if (reading.defer(reading.catalog().config_entries(kind).size())) return {};
  reading.json().begin_list();
  for (const model::ConfigEntry* entry : kind == model::ConfigKind::None ? std::vector<const model::ConfigEntry*>() : reading.catalog().config_entries(kind))
    if (reading.rights().shows(need_to_read(reading.rights(), reading.catalog(), kind, entry->name))) selection.write(reading.json(), [&](JsonWriter& json) { write_config_entry(json, reading, *entry); });
  reading.json().end_list();
  return {};
}

Status handlers::config_show(Reading& reading) {
  if (reading.argument(0) == model::kServiceIntentions) return show_service_intentions(reading);
  MESH_TRY(kind, kind_to_read(reading.argument(0)));
  MESH_TRY_STATUS(reading.rights().require(need_to_read(reading.rights(), reading.catalog(), kind, reading.argument(1))));
  if (!reading.newer(reading.catalog().config_index())) return {};
  const model::ConfigEntry* entry = reading.catalog().config_entry(kind, reading.argument(1));
  if (entry == nullptr) return error(Code::NotFound, "Config entry not found for \"{}\" / \"{}\"", reading.argument(0), reading.argument(1));
  write_config_entry(reading.json(), reading, *entry);
  return {};
}

void handlers::config_put(std::unique_ptr<Call> call) {
  const auto kind = kind_in(*call);
  if (!kind.ok()) return call->fail(kind.error());
  if (*kind == model::kServiceIntentions) return put_service_intentions(std::move(call));
  auto command = put_command(*call, *kind);
  if (!command.ok()) return call->fail(command.error());
  model::Command put = model::make_command(std::move(command).value());
  // An older leader skips the field without a warning.
  const model::Cluster* cluster = call->is_forwarded() ? nullptr : call->view().catalog.cluster();
  const bool too_early = cluster != nullptr && !cluster_supports(cluster, model::kEntrySettingsLevel);
  std::string warning = too_early ? dropped_settings_warning(put) : std::string();
  apply_then(std::move(call), std::move(put), [warning = std::move(warning)](std::unique_ptr<Call> done, const model::CommandResult& result) {
    answer_written(*done, result, result.message.empty() ? warning : result.message);
  });
}

void handlers::config_delete(std::unique_ptr<Call> call) {
  if (call->argument(0) == model::kServiceIntentions) return delete_service_intentions(std::move(call));
  auto command = delete_entry_command(*call);
  if (!command.ok()) return call->fail(command.error());
  const auto answer = command->cas ? answer_applied : answer_deleted;
  apply(std::move(call), model::make_command(std::move(command).value()), answer);
}

}  // namespace mesh::agent
