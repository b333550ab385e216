#include "model/rpc/remote_read.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(ApiReadRequest, MESH_API_READ_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(ApiReadChunk, MESH_API_READ_CHUNK_FIELDS)
MESH_MESSAGE_TABLE(LookupRequest, MESH_LOOKUP_REQUEST_FIELDS)

}  // namespace mesh::model
