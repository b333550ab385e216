#include "model/service/node.h"

#include "model/service/owner.h"

namespace mesh::model {

MESH_ENUM_TABLE(Owner, MESH_OWNER_VALUES)
MESH_MESSAGE_TABLE(Node, MESH_NODE_FIELDS)

}  // namespace mesh::model
