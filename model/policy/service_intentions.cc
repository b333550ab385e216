#include "model/policy/service_intentions.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>

#include "model/policy/intention_check.h"
#include "model/policy/rule_source.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(IntentionSource, MESH_INTENTION_SOURCE_FIELDS)
MESH_MESSAGE_TABLE(ServiceIntentions, MESH_SERVICE_INTENTIONS_FIELDS)

Result<Intention> intention_of(const ServiceIntentions& entry, const IntentionSource& source) {
  if (source.name.empty()) return error(Code::Invalid, "{}: the source name is missing", entry.name);
  const std::string pair = fmt::format("{} -> {}", source.name, entry.name);
  if (source.action.has_value() == !source.permissions.empty())
    return error(Code::Invalid, "{}: specify an action or permissions", pair);
  if (!source.type.empty() && source.type != "consul")
    return error(Code::Invalid, "{}: the type must be consul, not {}", pair, source.type);
  if (source.audit && source.action == IntentionAction::Deny)
    return error(Code::Invalid, "{}: Audit lets traffic through, which contradicts Action deny; remove one", pair);
  const RuleSource caller{source.name, source.peer, source.sameness_group};
  MESH_TRY(qualified, caller.text().context("{}", pair));
  Intention out;
  out.source = std::move(qualified);
  out.destination = entry.name;
  out.description = source.description;
  out.permissions = source.permissions;
  const bool denies = source.action == IntentionAction::Deny;  // no token opens that
  out.jwt = source.jwt || denies ? source.jwt : entry.jwt;
  out.meta = entry.meta;
  out.audit = source.action == IntentionAction::Audit || source.audit;
  out.action = out.audit ? IntentionAction::Allow : source.action.value_or(IntentionAction::Deny);
  MESH_TRY_STATUS(check_rule(out).context("{}", pair));
  return out;
}

namespace {

// What all that let anybody in ask for: Consul's clients know it of the entry alone.
std::optional<JwtRequirement> shared_jwt(const std::vector<const Intention*>& rules) {
  const auto denies = [](const Intention* rule) { return rule->permissions.empty() && rule->action == IntentionAction::Deny; };
  const auto first = std::find_if_not(rules.begin(), rules.end(), denies);
  const bool shared = first != rules.end() && std::all_of(first, rules.end(), [&](const Intention* rule) { return denies(rule) || rule->jwt == (*first)->jwt; });
  return shared ? (*first)->jwt : std::nullopt;
}

// Spreads the rules without a position between their neighbors. False if a gap is too small.
bool fill_position_gaps(std::vector<Intention>& rules) {
  std::uint64_t previous = 0;
  for (auto rule = rules.begin(); rule != rules.end(); previous = (rule++)->position) {
    if (rule->position != 0) continue;
    const auto next = std::find_if(rule, rules.end(), [](const Intention& one) { return one.position != 0; });
    const std::uint64_t step = next == rules.end() ? kSourcePositionGap : (next->position - previous) / static_cast<std::uint64_t>(next - rule + 1);
    if (step == 0) return false;
    for (; rule + 1 != next; ++rule) rule->position = previous += step;
    rule->position = previous + step;
  }
  return true;
}

}  // namespace

bool is_listed_before(const Intention& a, const Intention& b) {
  const std::uint64_t first = a.position - 1, second = b.position - 1;  // 0 becomes the highest
  return std::tie(b.precedence, first, a.id) < std::tie(a.precedence, second, b.id);
}

void assign_positions(std::vector<Intention>& rules, const std::vector<const Intention*>& stored) {
  if (std::ranges::count(stored, nullptr) == 0) {
    std::vector<const Intention*> listed = stored;
    std::ranges::stable_sort(listed, [](const auto* a, const auto* b) { return a->precedence > b->precedence; });
    if (std::ranges::is_sorted(listed, [](const auto* a, const auto* b) { return is_listed_before(*a, *b); })) return;
  }
  std::uint64_t highest = 0;
  for (std::size_t i = 0; i < rules.size(); ++i)
    if (stored[i] != nullptr && stored[i]->position > highest) rules[i].position = highest = stored[i]->position;
  if (fill_position_gaps(rules)) return;
  for (Intention& rule : rules) rule.position = 0;
  fill_position_gaps(rules);
}

std::uint64_t entry_index(const std::vector<const Intention*>& rules) {
  std::uint64_t index = 0;
  for (const Intention* rule : rules) index = std::max({index, rule->modify_index, rule->entry_index});
  return index;
}

ServiceIntentions service_intentions_of(const std::vector<const Intention*>& rules) {
  ServiceIntentions out;
  out.kind = kServiceIntentions;
  out.name = rules.front()->destination;
  out.meta = rules.front()->meta;
  out.create_index = rules.front()->create_index;
  out.modify_index = entry_index(rules);
  out.jwt = shared_jwt(rules);
  for (const Intention* rule : rules) {
    IntentionSource& source = out.sources.emplace_back();
    const RuleSource caller = RuleSource::parse(rule->source);
    source.name = caller.name;
    source.peer = caller.peer;
    source.sameness_group = caller.sameness_group;
    if (rule->permissions.empty()) source.action = rule->action;
    source.permissions = rule->permissions;
    source.description = rule->description;
    if (!out.jwt) source.jwt = rule->jwt;
    source.audit = rule->audit;
    source.precedence = rule->precedence;
    source.type = "consul";
    out.create_index = std::min(out.create_index, rule->create_index);
  }
  return out;
}

}  // namespace mesh::model
