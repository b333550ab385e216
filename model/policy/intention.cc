#include "model/policy/intention.h"

namespace mesh::model {

MESH_ENUM_TABLE(IntentionAction, MESH_INTENTION_ACTION_VALUES)
MESH_MESSAGE_TABLE(HeaderMatch, MESH_HEADER_MATCH_FIELDS)
MESH_MESSAGE_TABLE(QueryMatch, MESH_QUERY_MATCH_FIELDS)
MESH_MESSAGE_TABLE(HttpMatch, MESH_HTTP_MATCH_FIELDS)
MESH_MESSAGE_TABLE(Permission, MESH_PERMISSION_FIELDS)
MESH_MESSAGE_TABLE(Intention, MESH_INTENTION_FIELDS)

std::uint32_t intention_precedence(std::string_view source, std::string_view destination) {
  const bool exact = source != kAnyService && source != kAnyNode;
  if (destination != kAnyService) return exact ? 9 : 8;
  return exact ? 6 : 5;
}

bool denies_everything(const Intention& intention) {
  return intention.permissions.empty() && intention.action == IntentionAction::Deny;
}

bool is_inactive(const Intention& intention) {
  return intention.source == kAnyNode && !intention.all_nodes.value_or(false) && !denies_everything(intention);
}

}  // namespace mesh::model
