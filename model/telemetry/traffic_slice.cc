#include "model/telemetry/traffic_slice.h"

namespace mesh::model {

MESH_ENUM_TABLE(TrafficDimension, MESH_TRAFFIC_DIMENSION_VALUES)
MESH_MESSAGE_TABLE(TrafficSlice, MESH_TRAFFIC_SLICE_FIELDS)

}  // namespace mesh::model
