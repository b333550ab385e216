#include "model/telemetry/connection.h"

namespace mesh::model {

MESH_ENUM_TABLE(ConnectionSide, MESH_CONNECTION_SIDE_VALUES)
MESH_MESSAGE_TABLE(LiveConnection, MESH_LIVE_CONNECTION_FIELDS)
MESH_MESSAGE_TABLE(LiveConnections, MESH_LIVE_CONNECTIONS_FIELDS)
MESH_MESSAGE_TABLE(ProcessIdentity, MESH_PROCESS_IDENTITY_FIELDS)

}  // namespace mesh::model
