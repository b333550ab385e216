#include "model/service/run_origin.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(RunOrigin, MESH_RUN_ORIGIN_FIELDS)

}  // namespace mesh::model
