#include "model/problems/resources.h"

namespace mesh::model {

MESH_ENUM_TABLE(Resource, MESH_RESOURCE_VALUES)
MESH_MESSAGE_TABLE(ResourceShift, MESH_RESOURCE_SHIFT_FIELDS)
MESH_MESSAGE_TABLE(ResourceReport, MESH_RESOURCE_REPORT_FIELDS)
MESH_MESSAGE_TABLE(HostResources, MESH_HOST_RESOURCES_FIELDS)

}  // namespace mesh::model
