#include "model/policy/matching_rules.h"

#include <algorithm>
#include <tuple>

#include "model/catalog/catalog.h"
#include "model/policy/authorize.h"
#include "model/policy/rule_source.h"

namespace mesh::model {
namespace {

bool matches_by_group(const RuleSource& rule, const RuleSource& caller, const Catalog& sites) {
  if (rule.sameness_group.empty() || !caller.sameness_group.empty() || !is_service_source(caller.name))
    return false;
  return (rule.name == kAnyService || same_name(rule.name, caller.name)) &&
         std::ranges::count(sameness_members(sites, rule.sameness_group), fold_name(caller.peer)) != 0;
}

}  // namespace

bool decides_before(const Intention* a, const Intention* b) {
  const auto rank = [](const Intention& rule) {
    const int precedence = static_cast<int>(intention_precedence(rule.source, rule.destination));
    const std::string_view group = is_group_source(rule.source)
                                       ? std::string_view(rule.source)
                                       : RuleSource::parse(rule.source).sameness_group;
    if (group.empty()) return std::tuple(-precedence, false, false, false, false, std::string());
    return std::tuple(-precedence, true, !denies_everything(rule), rule.permissions.empty(), !rule.jwt,
                      fold_name(group));
  };
  return rank(*a) < rank(*b);
}

std::vector<const Intention*> rules_matching_source(const std::vector<const Intention*>& rules,
                                                    std::string_view source, const Catalog& sites) {
  const RuleSource caller = RuleSource::parse(source);
  const std::string any = wildcard_for(source);
  const std::vector<std::string> groups = group_sources_of(sites, source);
  std::vector<const Intention*> out;
  for (const Intention* rule : rules)
    if (same_name(rule->source, source) || (same_name(rule->source, any) && !is_inactive(*rule)) ||
        std::ranges::count(groups, rule->source) != 0 ||
        matches_by_group(RuleSource::parse(rule->source), caller, sites))
      out.push_back(rule);
  std::stable_sort(out.begin(), out.end(), decides_before);
  const Peering* peering = sites.peering(fold_name(caller.peer));
  if (peering == nullptr || !peering->is_sibling() || !name_fault(caller.name).empty()) return out;
  for (const Intention* local : rules_matching_source(rules, caller.name, sites))
    if (std::ranges::count(out, local) == 0) out.push_back(local);
  return out;
}

const Intention* deciding_rule(const std::vector<Intention>& rules, std::string_view source,
                               std::string_view destination, const Catalog& sites) {
  std::vector<const Intention*> candidates;
  for (const Intention& rule : rules)
    if (!is_inactive(rule) && (rule.destination == kAnyService || same_name(rule.destination, destination)))
      candidates.push_back(&rule);
  candidates = rules_matching_source(candidates, source, sites);
  return candidates.empty() ? nullptr : candidates.front();
}

}  // namespace mesh::model
