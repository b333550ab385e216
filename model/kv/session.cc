#include "model/kv/session.h"

#include "base/text/time_text.h"

namespace mesh::model {

MESH_ENUM_TABLE(SessionBehavior, MESH_SESSION_BEHAVIOR_VALUES)
MESH_MESSAGE_TABLE(SessionCheck, MESH_SESSION_CHECK_FIELDS)
MESH_MESSAGE_TABLE(Session, MESH_SESSION_FIELDS)
MESH_MESSAGE_TABLE(LockDelay, MESH_LOCK_DELAY_FIELDS)

Duration ttl_of(const Session& session) { return parse_go_duration(session.ttl).value_or(Duration{}); }

std::vector<std::string> check_ids(const Session& session) {
  std::vector<std::string> out = session.node_checks;
  for (const SessionCheck& check : session.service_checks) out.push_back(check.id);
  return out;
}

}  // namespace mesh::model
