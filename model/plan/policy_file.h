// What 'meshctl apply' reads: configuration entries and intentions in Consul's shapes, and services in the short form (short_form.h). Pure; any thread.
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "base/text/yaml.h"
#include "model/openapi/document.h"
#include "model/routing/config_entry.h"
#include "model/policy/intention.h"

namespace mesh::model {

struct PolicyFile {
  std::vector<model::ConfigEntry> entries;
  std::vector<model::ConfigEntry> parts;  // of the short form, which cannot say all that these entries may have: the rest stays
  std::vector<model::Intention> intentions;
  std::set<std::string> plain_allows;  // of these, those of the short form: pair_name(), folded
  std::vector<std::string> warnings{};  // fields that have no effect
  std::set<std::string> complete{};     // folded destinations of service-intentions entries, which replace all sources
};

[[nodiscard]] inline std::string pair_name(const model::Intention& one) { return one.source + " -> " + one.destination; }

// Of a YAML, JSON or HCL text: one or several documents, each an entry, a list of entries or `services:`, with names in snake_case or as Consul has them.
// Error Invalid: all that is wrong with them by themselves, a line each with its place.
// `read` supplies the documents that openapi entries name as `file`.
[[nodiscard]] Result<PolicyFile> read_policy_file(std::string_view text, std::string_view file, const openapi::FileReader& read = {});
// Also returns the errors that have a position in `findings`.
[[nodiscard]] Result<PolicyFile> read_policy_file(std::string_view text, std::string_view file, std::vector<YamlFinding>& findings);

// Its entries, and its parts with the rest of the present ones, as the servers would have them: with the status of a canary and the indexes of the
// present one; a new one is the youngest, and has no ModifyIndex.
[[nodiscard]] std::vector<model::ConfigEntry> whole_entries(const PolicyFile& file, const std::vector<model::ConfigEntry>& present);

// Error Invalid: `allow:` would let in more than an intention does that it could not say.
[[nodiscard]] Status check_plain_allows(const PolicyFile& file, const std::vector<model::Intention>& present);

}  // namespace mesh::model
