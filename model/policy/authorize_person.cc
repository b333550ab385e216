// The part of IntentionRules that decides for people.
#include <algorithm>

#include "model/names.h"
#include "model/policy/authorize.h"

namespace mesh::model {
namespace {

// Among a person's groups, a rule that denies wins over one that allows, and that over one that says neither.
// A rule that cannot reach its permissions, for lack of a request or a token, counts as a denial if one of
// them is.
int rank_among_groups(const Decision& decision, bool may_deny_request) {
  if (decision.allowed) return decision.audited() ? 1 : 2;
  if (decision.reason != ReasonCode::DeniedByIntention && !decision.token) return 0;
  if (!decision.by_request) return 4;
  return may_deny_request ? 3 : 0;
}

}  // namespace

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
  Decision best;
  int best_rank = -1;
  for (const Rule* rule : match_person(rules_, source, destination)) {
    Decision decision = by_rule(*rule, request, IntentionAction::Deny);
    const bool has_denial =
        std::ranges::count(rule->permissions, IntentionAction::Deny, &CompiledPermission::action) != 0;
    const int rank = rank_among_groups(decision, has_denial);
    if (rank <= best_rank) continue;
    best = std::move(decision);
    best_rank = rank;
  }
  return best;
}

}  // namespace mesh::model
