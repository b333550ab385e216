#include "model/identity/forward_protocol.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(ForwardCheck, MESH_FORWARD_CHECK_FIELDS)

}  // namespace mesh::model
