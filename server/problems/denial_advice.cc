#include "server/problems/denial_advice.h"

#include "base/near_miss.h"
#include "model/catalog/catalog.h"
#include "model/names.h"
#include "model/peering/service_key.h"
#include "model/policy/authorize.h"
#include "model/telemetry/flow.h"
#include "server/problems/problem_text.h"

namespace mesh::server {
namespace {

model::ProblemAction narrow_allow_action(const std::string& source, const std::string& destination) {
  if (model::is_node_source(model::ServiceKey::parse(source).name))
    return pair_action(
        fmt::format("The caller belongs to no service. Give it an identity with 'meshctl adopt', "
                    "or allow every such process of {} to call {}.",
                    source, destination),
        "intentions allow", source, destination);
  model::ProblemAction action =
      pair_action(fmt::format("If {} should call {}, allow that pair.", source, destination),
                  "intentions allow", source, destination);
  if (action.command.empty()) return action;
  action.kind = "allow";
  action.source = source;
  action.destination = destination;
  return action;
}

// Judges the current policy, because a problem outlasts its cause.
model::ProblemAction intention_denial_action(const ProblemInput& input, const std::string& source,
                                             const std::string& destination) {
  if (!model::is_valid_caller(source))
    return command_action("Review the intentions, and decide whether these calls should be allowed.",
                          "intentions list");
  const model::IntentionRules rules = model::rules_for(input.catalog, destination, input.now);
  if (!rules.exports_to(source, destination))
    return advice_action(
        fmt::format("Export {} to the caller's peer if it should have access.", destination));
  const model::Decision decision = rules.decide(source, destination);
  if (decision.allowed)
    return command_action(
        "The policy now allows these calls. If they are still denied, check that every host "
        "has applied it.",
        "rollout");
  // A plain allow would replace the rule's conditions.
  const model::Intention* rule = decision.by_request ? input.catalog.intention(decision.rule) : nullptr;
  if (rule != nullptr)
    return pair_action("Compare the denied requests with the intention's conditions.", "intentions show",
                       rule->source, rule->destination);
  return narrow_allow_action(source, destination);
}

}  // namespace

std::vector<model::ProblemAction> denial_actions(const ProblemInput& input, const Symptom& symptom,
                                                 const FailureReason& reason) {
  const std::string& destination = symptom.destination;
  if (model::is_peer_key(destination))
    return {advice_action(fmt::format("Ask the operators of peer {} to review their intentions.",
                                      model::ServiceKey::parse(destination).peer))};
  if (reason.code == ReasonCode::TokenRequired || reason.code == ReasonCode::ClaimsNotAllowed)
    return {command_action("Compare the caller's token or key with what the intentions require.",
                           "intentions list")};
  if (reason.code == ReasonCode::DeniedByAuthorizer)
    return {command_action("Find the external authorizer, and read its log.", "config show service-defaults",
                           destination)};
  if (reason.code == ReasonCode::CallerNotAllowed || reason.code == ReasonCode::CallerAmbiguous)
    return {
        advice_action("On the caller's host, compare the 'process' rule of its service with the calling "
                      "process. 'meshctl whoami' shows a process's identity.")};
  return {intention_denial_action(input, symptom.source, destination)};
}

const model::Intention* mistyped_intention(const ProblemInput& input, std::string_view source,
                                           std::string_view destination) {
  const model::Catalog& catalog = input.catalog;
  const auto mistypes = [&catalog](std::string_view written, std::string_view meant) {
    return written != meant && near_miss(written, std::span(&meant, 1)) && !catalog.has_service(written);
  };
  // Intentions are indexed by destination, so a mistyped destination is found only through a recent change.
  std::vector<const model::Intention*> candidates = catalog.intentions_to(destination);
  for (const model::ProblemEvent& event : input.events) {
    if (event.kind == "intention" && event.source == source)
      candidates.push_back(catalog.intention_between(source, event.destination));
  }
  for (const model::Intention* rule : candidates) {
    if (rule == nullptr || (rule->permissions.empty() && rule->action != model::IntentionAction::Allow))
      continue;
    if (rule->source == source ? mistypes(rule->destination, destination) : mistypes(rule->source, source))
      return rule;
  }
  return nullptr;
}

bool rule_matches_pair(const model::ProblemEvent& event, std::string_view source,
                       std::string_view destination) {
  const auto matches = [](std::string_view pattern, std::string_view name) {
    return pattern == model::kAnyService || model::same_name(pattern, name);
  };
  return matches(event.destination, destination) &&
         (matches(event.source, source) || event.source == model::wildcard_for(source));
}

bool undo_exceeds_pair(const model::ProblemEvent& event, const Symptom& symptom) {
  return event.kind == "intention" && !(model::same_name(event.source, symptom.source) &&
                                        model::same_name(event.destination, symptom.destination));
}

}  // namespace mesh::server
