#include "model/peering/api.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(PeeringBody, MESH_PEERING_BODY_FIELDS)
MESH_MESSAGE_TABLE(GeneratedPeeringToken, MESH_GENERATED_PEERING_TOKEN_FIELDS)
MESH_MESSAGE_TABLE(PeeringRemoteInfo, MESH_PEERING_REMOTE_INFO_FIELDS)
MESH_MESSAGE_TABLE(PeeringInfo, MESH_PEERING_INFO_FIELDS)

}  // namespace mesh::model
