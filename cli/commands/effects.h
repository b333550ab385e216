// What entries and intentions would do to the mesh as it is now, before they are written: for 'apply --diff' and 'intentions test'.
// Errors: those of the agent.
#pragma once

#include <string>
#include <vector>

#include "cli/client.h"
#include "model/catalog/catalog.h"
#include "model/telemetry/flow_policy.h"

namespace mesh::cli {

struct ChangedFlow {
  model::Flow flow;
  model::FlowFate fate;  // never Same
};
// Of these flows, if `all` were the mesh's intentions.
[[nodiscard]] Result<std::vector<ChangedFlow>> changed_by(Client& client, std::vector<model::Intention> all, const std::vector<model::Flow>& flows);
// The flows that would be treated differently if the default were `action` instead of its opposite.
[[nodiscard]] std::vector<ChangedFlow> changed_by_default(std::vector<model::Intention> all, model::IntentionAction action,
                                                          const std::vector<model::Flow>& flows);
[[nodiscard]] std::string_view word_for(model::FlowFate fate);

// A line for each caller that fares otherwise by this one of `all`.
[[nodiscard]] Result<std::vector<std::string>> effects_of(Client& client, const model::Intention& one, const std::vector<model::Intention>& all, const std::vector<model::Flow>& flows);
// A line for each place that the service's requests would go to, with its instances, and one for its callers. after: has the entry.
[[nodiscard]] Result<std::vector<std::string>> effects_of(Client& client, const model::ConfigEntry& entry, const model::Catalog& after, const std::vector<model::Flow>& flows);

}  // namespace mesh::cli
