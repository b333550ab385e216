// Finds the stored intentions and entries that applying a file deletes. Pure; any thread.
#pragma once

#include "model/plan/policy_file.h"

namespace mesh::model {

// Ignores case. An empty prefix matches nothing.
[[nodiscard]] bool is_under_prefix(std::string_view name, std::string_view prefix);
// Entries with a fixed name, such as proxy-defaults/global, are under no prefix.
[[nodiscard]] bool is_under_prefix(const ConfigEntry& entry, std::string_view prefix);

// The rules that the file omits, for destinations that have an entry in it or are under the prefix.
// A wildcard comes before its exceptions, which is the order in which to delete them.
[[nodiscard]] std::vector<Intention> omitted_rules(const PolicyFile& file, std::vector<Intention> stored,
                                                   std::string_view prefix = {});
[[nodiscard]] std::vector<ConfigEntry> omitted_entries(const PolicyFile& file,
                                                       std::vector<ConfigEntry> stored,
                                                       std::string_view prefix);
[[nodiscard]] std::vector<Intention> without_pairs(std::vector<Intention> rules,
                                                   const std::vector<Intention>& pairs);

}  // namespace mesh::model
