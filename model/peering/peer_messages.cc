#include "model/peering/peer_messages.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(PeerEstablishRequest, MESH_PEER_ESTABLISH_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(PeerWatchRequest, MESH_PEER_WATCH_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(PeerProbe, MESH_PEER_PROBE_FIELDS)
MESH_MESSAGE_TABLE(PeerUpdate, MESH_PEER_UPDATE_FIELDS)

}  // namespace mesh::model
