#include "model/rpc/relay.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(RelayRequest, MESH_RELAY_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(RelayResponse, MESH_RELAY_RESPONSE_FIELDS)

}  // namespace mesh::model
