#include "model/policy/protection.h"

namespace mesh::model {

MESH_ENUM_TABLE(ProtectionStage, MESH_PROTECTION_STAGE_VALUES)
MESH_ENUM_TABLE(EarlierAction, MESH_EARLIER_ACTION_VALUES)
MESH_MESSAGE_TABLE(Protection, MESH_PROTECTION_FIELDS)

}  // namespace mesh::model
