// Handlers for /v1/mesh/config: configuration entries as editable YAML.
#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/service_intentions.h"
#include "base/schema/message_json.h"
#include "model/acl/attribution.h"
#include "model/acl/delegation.h"
#include "model/acl/permit.h"
#include "model/names.h"
#include "model/plan/entry_yaml.h"
#include "model/routing/entry_json.h"

namespace mesh::agent {

#define MESH_ENTRY_TEXT_FIELDS(F)                      \
  F(1, std::string, kind, "Kind", "")                  \
  F(2, std::string, name, "Name", "")                  \
  F(3, std::uint64_t, modify_index, "ModifyIndex", "") \
  F(4, std::string, text, "Text", "", kOmitEmpty)
struct EntryText {
  MESH_MESSAGE(EntryText, MESH_ENTRY_TEXT_FIELDS)
};

MESH_MESSAGE_TABLE(EntryText, MESH_ENTRY_TEXT_FIELDS)

namespace {

Result<JsonValue> json_for_yaml(const model::ConfigEntry& entry) { return entry_json(entry); }
Result<JsonValue> json_for_yaml(const model::ServiceIntentions& entry) { return parse_json(to_json(entry)); }

template <class Entry>
Status write_entry_yaml(Reading& reading, const Entry& entry) {
  MESH_TRY(json, json_for_yaml(entry));
  write_json(reading.json(),
             EntryText{reading.argument(0), entry.name, entry.modify_index, model::entry_yaml(json)});
  return {};
}

Status write_intentions_yaml(Reading& reading, const std::string& destination) {
  MESH_TRY_STATUS(reading.rights().require(model::intentions_to(destination, model::AclAccess::Read)));
  if (!reading.newer(reading.catalog().intentions_index())) return {};
  for (const model::ServiceIntentions& entry : all_service_intentions(reading.catalog()))
    if (model::same_name(entry.name, destination))
      return write_entry_yaml(reading, shown_intentions(reading, entry));
  return error(Code::NotFound, "there are no intentions for {}", destination);
}

}  // namespace

Status handlers::mesh_config_list(Reading& reading) {
  if (!reading.newer(std::max(reading.catalog().config_index(), reading.catalog().intentions_index())))
    return {};
  if (reading.defer(reading.catalog().config_entries().size() + reading.catalog().intentions().size()))
    return {};
  reading.json().begin_list();
  for (const model::ConfigEntry* entry : reading.catalog().config_entries()) {
    if (entry->kind == model::ConfigKind::AcmeCertificate) continue;
    if (reading.rights().shows(need_to_read(reading.rights(), reading.catalog(), entry->kind, entry->name)))
      write_json(reading.json(),
                 EntryText{std::string(enum_text(entry->kind)), entry->name, entry->modify_index});
  }
  for (const model::ServiceIntentions& entry : all_service_intentions(reading.catalog())) {
    if (reading.rights().shows(model::intentions_to(entry.name, model::AclAccess::Read)))
      write_json(reading.json(), EntryText{entry.kind, entry.name, entry.modify_index});
  }
  reading.json().end_list();
  return {};
}

Status handlers::mesh_config_yaml(Reading& reading) {
  if (reading.argument(0) == model::kServiceIntentions)
    return write_intentions_yaml(reading, reading.argument(1));
  MESH_TRY(kind, model::config_kind(reading.argument(0)));
  const std::string& name = reading.argument(1);
  MESH_TRY_STATUS(reading.rights().require(need_to_read(reading.rights(), reading.catalog(), kind, name)));
  if (!reading.newer(reading.catalog().config_index())) return {};
  const model::ConfigEntry* entry = reading.catalog().config_entry(kind, name);
  if (entry == nullptr) return error(Code::NotFound, "there is no entry {}", model::config_name(kind, name));
  return write_entry_yaml(reading, model::redacted(reading.rights(), reading.catalog(), *entry));
}

}  // namespace mesh::agent
