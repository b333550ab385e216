// What it would change to write configuration entries: for 'meshctl apply' and 'routes'. Pure; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "model/catalog/catalog.h"
#include "model/routing/config_entry.h"

namespace mesh::model {

class Rights;

struct PolicyChange {
  enum class Kind : std::uint8_t { New, Changed, Same, Deleted } kind = Kind::New;
  std::vector<std::string> lines;  // what differs: "- Splits[0].Weight: 90", "+ Splits[0].Weight: 50"
  std::vector<std::string> fields_gone{};  // of an entry: it has them, and the new one does not
  std::vector<std::string> revocations{};  // "consumer acme loses 1 of 2 API keys"; also in `lines`

  [[nodiscard]] std::string_view word() const { return kind == Kind::New ? "new" : kind == Kind::Changed ? "changed" : kind == Kind::Same ? "same" : "deleted"; }
};
struct EntryChange : PolicyChange {
  model::ConfigEntry entry;
};

// Such lines, of two objects in JSON.
[[nodiscard]] std::vector<std::string> differences(std::string_view json_before, std::string_view json_after);

// Compares with an entry that was read with masked credentials, ignoring their values.
[[nodiscard]] EntryChange masked_change(const ConfigEntry& present, const ConfigEntry& wanted);

// As much of a catalog as routes need. datacenter: the mesh's own.
[[nodiscard]] model::Catalog catalog_of(const std::vector<model::ConfigEntry>& entries, const std::string& datacenter);
// Once these are written. Error Invalid: one of them has a fault, or it would lead nowhere or in a circle.
// With a `writer`, entries that it cannot write may break.
[[nodiscard]] Result<model::Catalog> catalog_with(model::Catalog catalog, const std::vector<model::ConfigEntry>& wanted,
                                                  const std::vector<ConfigEntry>& deleted = {}, const Rights* writer = nullptr);

// wanted: as whole_entries() gives them. In an order in which the servers take it: they refuse what leads nowhere at that moment. Error Invalid: as above, or there is no such order.
[[nodiscard]] Result<std::vector<EntryChange>> plan_changes(model::Catalog now, std::vector<model::ConfigEntry> wanted,
                                                            std::vector<ConfigEntry> deleted = {}, const Rights* writer = nullptr);

}  // namespace mesh::model
