#include "model/telemetry/flow_verdict.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "model/policy/authorize.h"
#include "model/telemetry/path_template.h"
#include "model/telemetry/traffic_history.h"

namespace mesh::model {
namespace {

bool tests_unrecorded_facts(const Intention& rule) {
  return rule.jwt || std::ranges::any_of(rule.permissions, [](const Permission& permission) {
           return permission.jwt || !permission.http.header.empty();
         });
}

CurrentVerdict verdict_for_path(const Flow& flow, const std::string& path, const IntentionRules& rules,
                                const Catalog& catalog) {
  const HttpFacts request{flow.method, path, {}};
  const bool http = !flow.method.empty();
  const Decision decision = rules.decide(flow.source, flow.destination, http ? &request : nullptr);
  if (decision.granted) return CurrentVerdict::Granted;
  if (decision.audited()) return CurrentVerdict::Audited;
  if (decision.by_request && http) {
    const Intention* rule =
        catalog.intention(std::string_view(decision.rule).substr(0, decision.rule.find('#')));
    if (rule == nullptr || tests_unrecorded_facts(*rule) || path.empty() || flow.method == kOtherMethod)
      return CurrentVerdict::Conditional;
    // The rule may deny a value of a placeholder that no sample has.
    if (decision.allowed && flow.refused != 0 && path != flow.path) return CurrentVerdict::Conditional;
  }
  return decision.allowed ? CurrentVerdict::Allowed : CurrentVerdict::Denied;
}

CurrentVerdict verdict_for_flow(const Flow& flow, const IntentionRules& rules, const Catalog& catalog) {
  const std::vector<std::string> paths =
      flow.path.empty() ? std::vector<std::string>(1) : sample_paths(flow.path);
  CurrentVerdict verdict = CurrentVerdict::Unknown;
  for (const std::string& path : paths) {
    const CurrentVerdict next = verdict_for_path(flow, path, rules, catalog);
    if (verdict != CurrentVerdict::Unknown && next != verdict) return CurrentVerdict::Conditional;
    verdict = next;
  }
  return verdict;
}

}  // namespace

void set_current_verdicts(std::span<Flow> flows, const Catalog& catalog, const Rights& rights, WallTime now) {
  const IntentionRules rules = rules_at(catalog, now);
  for (Flow& flow : flows) {
    const bool readable = flow.source != kHiddenEndpoint && flow.destination != kHiddenEndpoint &&
                          flow.source != kAnyPerson &&
                          rights.allows(intentions_to(flow.destination, AclAccess::Read));
    flow.current = readable ? verdict_for_flow(flow, rules, catalog) : CurrentVerdict::Unknown;
    if (readable) flow.groups = group_sources_of(catalog, flow.source);
  }
}

}  // namespace mesh::model
