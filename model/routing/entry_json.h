// The JSON of configuration entries, which read back as they were written. Pure; any thread.
//
// Terraform and Consul's Go client compare what they read with what they wrote, and tell an empty object
// from a missing one. The fields of ConfigEntry lose three things, which ConfigEntry::written retains as a
// sparse JSON object in the shape of the entry:
//
//   - accepted fields that have no effect, such as MeshGateway and the opaque keys of Config;
//   - objects and lists that were written empty, and zeros that Consul tells from a missing value;
//   - other spellings of a value, such as an ingress host with a port.
//
// That object never shows a setting that is not in effect: whatever contradicts the fields is ignored.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "base/text/json.h"
#include "model/routing/config_entry.h"

namespace mesh::model {

// Reads an entry for a write, and adds the paths of its fields without effect to `ignored`.
// Invalid: a field is unknown, unsupported or of the wrong type.
[[nodiscard]] Result<ConfigEntry> read_entry(const JsonValue& json, std::vector<std::string>& ignored);
// Records in a normalized entry what its fields lose of `json`, from which it was read.
void keep_written_form(ConfigEntry& entry, const JsonValue& json);
void written_form_faults(const ConfigEntry& entry, Faults& faults);

// Writing either result back changes nothing.
[[nodiscard]] JsonValue entry_json(const ConfigEntry& entry);
// Also has the empty members that Consul always returns.
[[nodiscard]] JsonValue consul_entry_json(const ConfigEntry& entry);
// Removes those members from an entry's JSON, and spells its durations as text.
[[nodiscard]] JsonValue editable_entry_json(const JsonValue& json);

// The entry without its empty objects and lists, and with durations as text: the part that a diff shows.
[[nodiscard]] ConfigEntry without_formatting(ConfigEntry entry);

}  // namespace mesh::model
