#include "agent/containers/state.h"

#include <algorithm>

namespace mesh::agent::containers {

MESH_MESSAGE_TABLE(Sockets, MESH_CONTAINER_SOCKETS_FIELDS)
MESH_MESSAGE_TABLE(SidecarRequest, MESH_SIDECAR_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(SidecarRequests, MESH_SIDECAR_REQUESTS_FIELDS)
MESH_MESSAGE_TABLE(Container, MESH_CONTAINER_FIELDS)
MESH_MESSAGE_TABLE(State, MESH_CONTAINER_STATE_FIELDS)
MESH_MESSAGE_TABLE(PacketHeader, MESH_CONTAINER_PACKET_FIELDS)

std::string_view nomad_allocation_of(std::string_view instance_id) {
  constexpr std::string_view kPrefix = "_nomad-task-";
  if (!instance_id.starts_with(kPrefix)) return {};
  instance_id.remove_prefix(kPrefix.size());
  const std::size_t end = instance_id.find("-group-");
  const std::string_view allocation = instance_id.substr(0, end);
  return end != std::string_view::npos && is_allocation_id(allocation) ? allocation : std::string_view();
}

bool is_allocation_id(std::string_view text) {
  constexpr std::string_view kPattern = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
  return std::ranges::equal(text, kPattern, [](char c, char expected) {
    return expected == '-' ? c == '-' : (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f');
  });
}

Container declared_container(const model::ServiceDefinition& service) {
  Container container;
  container.name = "namespace " + service.netns;
  container.service = service;
  if (service.id.empty()) container.service.id = service.name;
  return container;
}

}  // namespace mesh::agent::containers
