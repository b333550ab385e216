#include "model/policy/grant.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(Grant, MESH_GRANT_FIELDS)

}  // namespace mesh::model
