// What entries and intentions would do to the mesh as it is now, before they are written: for 'apply --diff' and 'intentions test'.
// Errors: those of the agent.
#pragma once

#include <string>
#include <vector>

#include "cli/client.h"
#include "model/catalog/catalog.h"
#include "model/plan/effects.h"
#include "model/plan/record_notes.h"

namespace mesh::cli {

class Invocation;

struct PolicyEffects {
  std::vector<model::ChangedFlow> flows;
  std::vector<model::DeniedCaller> direct;
};
// On the record's callers, if `all` were the mesh's intentions.
[[nodiscard]] Result<PolicyEffects> changed_by(Client& client, std::vector<model::Intention> all, const model::FlowsResponse& record);

// A line for each caller that fares otherwise by this one of `after`, or by its deletion if `after` lacks it.
[[nodiscard]] Result<std::vector<std::string>> effects_of(Client& client, const model::Intention& one, const std::vector<model::Intention>& after, const model::FlowsResponse& record);
// A line for each place that the service's requests would go to, with its instances, and one for its callers. after: has the entry.
[[nodiscard]] Result<std::vector<std::string>> effects_of(Client& client, const model::ConfigEntry& entry, const model::Catalog& after, const model::FlowsResponse& record);

// The table of a preview, with a line for each direct caller, and the same as rows of its JSON.
[[nodiscard]] std::string effects_text(const PolicyEffects& effects);
[[nodiscard]] Result<JsonList> effects_json(const PolicyEffects& effects);

// One line per note and gap, each beginning with `prefix`.
[[nodiscard]] std::string record_notes_text(const model::RecordNotes& notes, std::string_view prefix = {});
// Adds that text to the output. With --json, it goes to standard error. So do the gaps if the output is redirected.
void show_record_notes(Invocation& run, const model::RecordNotes& notes, std::string_view prefix = {});

}  // namespace mesh::cli
