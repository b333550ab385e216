// The part of IntentionRules that decides for people.
#include <algorithm>

#include "model/names.h"
#include "model/policy/authorize.h"

namespace mesh::model {

std::vector<std::vector<std::string_view>> IntentionRules::sources_for_person(std::string_view source) const {
  if (is_group_source(source)) return {{source}, {kAnyPerson}};
  std::vector<std::string_view> groups;
  if (const Principal* person = principals_.find(fold_name(source))) {
    principals_.each(kGroupPrefix, [&](const Bytes&, const Principal& group) {
      if (is_member_of(*person, group)) groups.emplace_back(group.name);
    });
  }
  return {{source}, std::move(groups), {kAnyPerson}};
}

std::vector<const IntentionRules::Rule*> IntentionRules::match_person(const Table& table,
                                                                      std::string_view source,
                                                                      std::string_view destination) const {
  std::vector<const Rule*> rules;
  if (table.empty()) return rules;
  const auto steps = sources_for_person(source);
  for (const std::string_view to : {destination, kAnyService}) {
    for (const std::vector<std::string_view>& step : steps) {
      for (const std::string_view from : step)
        if (const Rule* rule = find_pair(table, from, to)) rules.push_back(rule);
      if (!rules.empty()) return rules;
    }
  }
  return rules;
}

Decision IntentionRules::decide_person(std::string_view source, std::string_view destination,
                                       const HttpFacts* request) const {
  if (const auto grants = match_person(grants_, source, destination); !grants.empty())
    return {true, ReasonCode::Connected, grants.front()->id, true};
  const std::vector<const Rule*> rules = match_person(rules_, source, destination);
  // Among a person's groups, whatever one rule denies stays denied. So does a stream of bytes that could hide
  // such a request.
  for (const Rule* rule : rules)
    if (rule->permissions.empty() && rule->action == IntentionAction::Deny)
      return by_rule(*rule, request, IntentionAction::Deny);
  bool normalize = false;
  for (const Rule* rule : rules) {
    if (rules.size() == 1 ||
        std::ranges::count(rule->permissions, IntentionAction::Deny, &CompiledPermission::action) == 0)
      continue;
    Decision denial = by_rule(*rule, request, IntentionAction::Allow);
    if (!denial.allowed) return denial;
    normalize = normalize || denial.path == Decision::Path::Normalize;
  }
  Decision best;
  for (const Rule* rule : rules) {
    Decision decision = by_rule(*rule, request, IntentionAction::Deny);
    if (rule == rules.front() || (decision.allowed && (!best.allowed || best.audited())))
      best = std::move(decision);
  }
  if (normalize && best.allowed) best.path = Decision::Path::Normalize;
  return best;
}

}  // namespace mesh::model
