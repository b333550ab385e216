#include "model/plan/prune.h"

#include <algorithm>

#include "model/names.h"

namespace mesh::model {

bool is_under_prefix(std::string_view name, std::string_view prefix) {
  return !prefix.empty() && same_name(name.substr(0, prefix.size()), prefix);
}

bool is_under_prefix(const ConfigEntry& entry, std::string_view prefix) {
  return entry.kind != ConfigKind::ProxyDefaults && entry.kind != ConfigKind::Mesh &&
         entry.kind != ConfigKind::ExportedServices && is_under_prefix(entry.name, prefix);
}

std::vector<Intention> omitted_rules(const PolicyFile& file, std::vector<Intention> stored,
                                     std::string_view prefix) {
  std::erase_if(stored, [&](const Intention& rule) {
    return !file.complete.contains(fold_name(rule.destination)) && !is_under_prefix(rule.destination, prefix);
  });
  std::ranges::stable_sort(stored, {}, specificity);
  return without_pairs(std::move(stored), file.intentions);
}

std::vector<ConfigEntry> omitted_entries(const PolicyFile& file, std::vector<ConfigEntry> stored,
                                         std::string_view prefix) {
  std::set<std::string> listed;
  for (const auto* entries : {&file.entries, &file.parts})
    for (const ConfigEntry& entry : *entries) listed.insert(config_key(entry.kind, entry.name));
  std::erase_if(stored, [&](const ConfigEntry& entry) {
    return !is_under_prefix(entry, prefix) || listed.contains(config_key(entry.kind, entry.name));
  });
  return stored;
}

std::vector<Intention> without_pairs(std::vector<Intention> rules, const std::vector<Intention>& pairs) {
  std::set<std::string, NameLess> names;
  for (const Intention& pair : pairs) names.insert(pair_name(pair));
  std::erase_if(rules, [&names](const Intention& rule) { return names.contains(pair_name(rule)); });
  return rules;
}

}  // namespace mesh::model
