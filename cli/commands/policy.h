// Entries and intentions at the agent and in files, for the commands that share them. Errors: those of the agent, or of the file.
#pragma once

#include <string>
#include <vector>

#include "cli/client.h"
#include "cli/policy/policy_files.h"
#include "model/catalog/catalog.h"
#include "model/telemetry/flow.h"

namespace mesh::cli {

class Invocation;

[[nodiscard]] Result<Bytes> read_openapi_file(const std::string& path);
// `what` names the flag or argument in the error.
[[nodiscard]] Status check_name_prefix(std::string_view what, std::string_view prefix);
// As 'meshctl apply' does, with its flags. --dry-run is the same as --diff.
[[nodiscard]] Status apply_policy(Invocation& run, const model::PolicyFile& file);

[[nodiscard]] Result<JsonList> entries_of(Client& client, const std::vector<std::string>& kinds);
// With its indexes and the status of its canary.
[[nodiscard]] Result<model::ConfigEntry> read_back(const JsonValue& entry);

// entries_of(), each as read_back() returns it.
[[nodiscard]] Result<std::vector<model::ConfigEntry>> read_entries(Client& client, const std::vector<std::string>& kinds);

struct PresentEntries {
  std::vector<model::ConfigEntry> entries;
  model::Catalog catalog;  // of these
  bool is_local = true;    // false: of a sibling
};
[[nodiscard]] Result<PresentEntries> present_entries(Client& client);
// With its ModifyIndex.
[[nodiscard]] Result<model::Intention> read_intention(const JsonValue& json);
[[nodiscard]] Result<std::vector<model::Intention>> present_intentions(Client& client);
[[nodiscard]] Result<model::IntentionAction> present_default(Client& client);
// With only the fields that policy depends on.
[[nodiscard]] Result<std::vector<model::Peering>> present_peerings(Client& client);
// The peerings, exports and sameness groups, as far as they affect these rules and flows.
[[nodiscard]] Result<model::Catalog> present_sites(Client& client, const std::vector<model::Intention>& rules,
                                                   const std::vector<model::Flow>& flows);

// For an intention or ACL object. The body is `false` if its ModifyIndex differs. Servers that cannot compare it write regardless.
[[nodiscard]] Result<net::HttpResponse> put_if_unchanged(Client& client, const std::string& path, std::uint64_t index, const std::string& body);
// Conflict: the present one has another ModifyIndex.
[[nodiscard]] Status write_entry(Client& client, const model::ConfigEntry& entry);
[[nodiscard]] Status write_intention(Client& client, const model::Intention& one);
[[nodiscard]] Status delete_stored_entry(Client& client, const model::ConfigEntry& entry);
[[nodiscard]] Status delete_stored_intention(Client& client, const model::Intention& one);

}  // namespace mesh::cli
