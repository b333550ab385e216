#include "daemon/replace/protocol.h"

#include <unistd.h>

#include "base/version.h"

namespace mesh::daemon {

MESH_MESSAGE_TABLE(PredecessorInfo, MESH_PREDECESSOR_INFO_FIELDS)
MESH_MESSAGE_TABLE(PolicyUpdate, MESH_POLICY_UPDATE_FIELDS)

Result<std::optional<RestartPacket>> receive_restart_packet(net::PacketSocket& socket) {
  MESH_TRY(packet, socket.receive());
  if (!packet) return std::optional<RestartPacket>();
  MESH_TRY(message, decode<model::RestartMessage>(packet->bytes));
  return std::optional(RestartPacket{std::move(message), std::move(packet->attachment)});
}

std::string main_socket_path(const std::string& run_dir) {
  return fmt::format("{}/{}", run_dir, model::kMainSocketName);
}

model::DaemonProcess describe_this_process(std::size_t connections) {
  constexpr std::size_t kVersionBytesMax = 32;  // the list of all processes must fit in one packet
  return {getpid(), std::string(version().substr(0, kVersionBytesMax)), connections, {}};
}

}  // namespace mesh::daemon
