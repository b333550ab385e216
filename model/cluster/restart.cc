#include "model/cluster/restart.h"

namespace mesh::model {

MESH_ENUM_TABLE(RestartKind, MESH_RESTART_KIND_VALUES)
MESH_MESSAGE_TABLE(DaemonProcess, MESH_DAEMON_PROCESS_FIELDS)
MESH_MESSAGE_TABLE(DaemonProcesses, MESH_DAEMON_PROCESSES_FIELDS)
MESH_MESSAGE_TABLE(RestartMessage, MESH_RESTART_MESSAGE_FIELDS)

RestartMessage restart_message(RestartKind kind, std::string_view reason) {
  constexpr std::size_t kReasonBytesMax = 3500;
  RestartMessage message;
  message.kind = kind;
  message.reason = reason.substr(0, kReasonBytesMax);
  return message;
}

}  // namespace mesh::model
