#include "model/policy/service_intentions.h"

#include <fmt/format.h>

#include <algorithm>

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

}  // namespace

ServiceIntentions service_intentions_of(const std::vector<const Intention*>& rules) {
  ServiceIntentions out;
  out.kind = kServiceIntentions;
  out.name = rules.front()->destination;
  out.meta = rules.front()->meta;
  out.create_index = rules.front()->create_index;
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
    out.modify_index = std::max(out.modify_index, rule->modify_index);
  }
  return out;
}

}  // namespace mesh::model
