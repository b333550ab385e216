#include "agent/containers/state.h"

namespace mesh::agent::containers {

MESH_MESSAGE_TABLE(Sockets, MESH_CONTAINER_SOCKETS_FIELDS)
MESH_MESSAGE_TABLE(SidecarRequest, MESH_SIDECAR_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(SidecarRequests, MESH_SIDECAR_REQUESTS_FIELDS)
MESH_MESSAGE_TABLE(Firewall, MESH_CONTAINER_FIREWALL_FIELDS)
MESH_MESSAGE_TABLE(Container, MESH_CONTAINER_FIELDS)
MESH_MESSAGE_TABLE(State, MESH_CONTAINER_STATE_FIELDS)
MESH_MESSAGE_TABLE(PacketHeader, MESH_CONTAINER_PACKET_FIELDS)

Container sidecar_container(const SidecarRequest& request) {
  Container container;
  container.name = "sidecar " + request.id;
  container.service.id = request.id;
  container.service.name = request.service;
  container.sidecar = request;
  return container;
}

Container declared_container(const model::ServiceDefinition& service) {
  Container container;
  container.name = "namespace " + service.netns;
  container.service = service;
  if (service.id.empty()) container.service.id = service.name;
  return container;
}

}  // namespace mesh::agent::containers
