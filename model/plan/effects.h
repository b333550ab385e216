// Predicts the effects of a policy change, for meshctl and /v1/mesh/preview. Pure; any thread.
#pragma once

#include <functional>

#include "model/catalog/catalog.h"
#include "model/telemetry/flow_policy.h"

namespace mesh::model {

struct ChangedFlow {
  Flow flow;
  FlowFate fate = FlowFate::Same;
};

// The flows whose recorded result would differ if `all` were the mesh's intentions.
// `sites` supplies the peerings, exports and sameness groups.
[[nodiscard]] std::vector<ChangedFlow> changed_flows(std::vector<Intention> all,
                                                     IntentionAction default_action,
                                                     const std::vector<Flow>& flows, const Catalog& sites);
// The flows that would be treated differently if the default were `action` instead of its opposite.
[[nodiscard]] std::vector<ChangedFlow> changed_by_default(std::vector<Intention> all, IntentionAction action,
                                                          const std::vector<Flow>& flows,
                                                          const Catalog& sites);
[[nodiscard]] std::string_view word_for(FlowFate fate);
// One line per pair and result.
[[nodiscard]] std::vector<std::string> describe_flows(const std::vector<ChangedFlow>& changed);

// Whether the row is of a caller with an identity, and its connections work today. On the service's own host,
// it must be captured.
[[nodiscard]] bool is_testable(const DirectFlow& flow);
struct DeniedCaller {
  DirectFlow flow;
  bool by_request = false;  // it depends on the requests, which are not recorded for direct connections
};
// The direct callers that `all` would deny if they connected through the mesh. An audit counts as a denial.
[[nodiscard]] std::vector<DeniedCaller> denied_callers(const std::vector<Intention>& all,
                                                       IntentionAction default_action,
                                                       const std::vector<DirectFlow>& direct,
                                                       const Catalog& sites);
// Those that only the default action would deny.
[[nodiscard]] std::vector<DeniedCaller> denied_by_default(const std::vector<Intention>& all,
                                                          const std::vector<DirectFlow>& direct,
                                                          const Catalog& sites);
[[nodiscard]] std::string_view word_for(const DeniedCaller& caller);
// One line per caller.
[[nodiscard]] std::vector<std::string> describe_callers(const std::vector<DeniedCaller>& denied);

// The pairs in `file` whose requests would no longer need a token.
[[nodiscard]] std::vector<std::string> tokens_gone(const std::vector<Intention>& present,
                                                   const std::vector<Intention>& file);

struct SubsetHealth {
  std::size_t healthy = 0;
  std::size_t total = 0;
};
struct ServiceLookup {
  std::function<Result<std::vector<std::string>>()> services;
  std::function<Result<SubsetHealth>(const std::string& service, const ServiceSubset&)> health;
  std::function<Result<std::vector<Peering>>()> peerings;
  // Whether an instance of this trusted peer's service is imported. Fails if the reader may not know.
  std::function<Result<bool>(const ServiceKey&)> is_imported;
};
// One line per route target, one for the service's callers, and one for its peers. Lines about likely
// mistakes begin with "warning: ". `after` contains the entry.
[[nodiscard]] Result<std::vector<std::string>> entry_effects(const ConfigEntry& entry, const Catalog& after,
                                                             const std::vector<Flow>& flows,
                                                             const ServiceLookup& lookup);

}  // namespace mesh::model
