#include "model/policy/intention.h"

#include "model/policy/principal.h"
#include "model/policy/rule_source.h"

namespace mesh::model {

MESH_ENUM_TABLE(IntentionAction, MESH_INTENTION_ACTION_VALUES)
MESH_MESSAGE_TABLE(HeaderMatch, MESH_HEADER_MATCH_FIELDS)
MESH_MESSAGE_TABLE(QueryMatch, MESH_QUERY_MATCH_FIELDS)
MESH_MESSAGE_TABLE(HttpMatch, MESH_HTTP_MATCH_FIELDS)
MESH_MESSAGE_TABLE(Permission, MESH_PERMISSION_FIELDS)
MESH_MESSAGE_TABLE(Intention, MESH_INTENTION_FIELDS)

std::uint32_t intention_precedence(std::string_view source, std::string_view destination) {
  const std::string_view name = RuleSource::parse(source).name;
  const bool exact = name != kAnyService && name != kAnyNode && name != kAnyPerson;
  if (destination != kAnyService) return exact ? 9 : 8;
  return exact ? 6 : 5;
}

std::uint32_t specificity(const Intention& intention) {
  // A peer's rule overrides every local rule for a sibling's callers. A group can also
  // include this cluster, so its rule comes first only if it restricts access.
  constexpr std::uint32_t kAboveLocal = 100;
  const RuleSource source = RuleSource::parse(intention.source);
  const bool restricts = intention.action == IntentionAction::Deny || !intention.permissions.empty() || intention.jwt;
  const bool first = !source.peer.empty() || (source.is_qualified() && restricts);
  return 2 * intention_precedence(intention.source, intention.destination) +
         (source.sameness_group.empty() && !is_group_source(intention.source) ? 1U : 0U) + (first ? kAboveLocal : 0U);
}

bool denies_everything(const Intention& intention) {
  return intention.permissions.empty() && intention.action == IntentionAction::Deny;
}

bool is_inactive(const Intention& intention) {
  return intention.source == kAnyNode && !intention.all_nodes.value_or(false) && !denies_everything(intention);
}

}  // namespace mesh::model
