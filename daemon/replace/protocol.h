// The parts of the replacement protocol that only daemons use (docs/internals/formats/restart.md).
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/schema/message.h"
#include "model/catalog/tables.h"
#include "model/cluster/restart.h"
#include "net/socket/packet_socket.h"

namespace mesh::daemon {

// A successor finds this variable in its environment, and these two descriptors.
inline constexpr const char* kSuccessorVariable = "MESH_SUCCESSOR";
inline constexpr int kPredecessorDescriptor = 3;
inline constexpr int kLogDescriptor = 4;  // the real standard error; the predecessor captures descriptor 2

// clang-format off
// Attached to Prepare.
#define MESH_PREDECESSOR_INFO_FIELDS(F)                                                               \
  F(1, std::string, data_dir, "DataDir", "")                                                          \
  F(2, std::string, run_dir, "RunDir", "")                                                            \
  F(3, ListOf<std::uint32_t>, ports, "Ports", "the ports that it has bound")                          \
  F(4, bool, has_catalog, "HasCatalog", "if so, the successor is not ready until it has one too")     \
  F(5, std::optional<std::string>, config, "Config", "rollback: use this instead of the files", kBytes) \
  F(6, std::string, name, "Name", "rollback: the process name", kBytes)                               \
  F(7, bool, logs_policy, "LogsPolicy", "false in release 0.2.0")                                   \
  F(8, bool, passes_udp, "PassesUDP", "its first Connections request has the UDP flows")
struct PredecessorInfo {
  MESH_MESSAGE(PredecessorInfo, MESH_PREDECESSOR_INFO_FIELDS)
};

// Attached to Policy.
#define MESH_POLICY_UPDATE_FIELDS(F)                                                        \
  F(1, ListOf<model::RowChange>, rows, "Rows", "the complete catalog")                      \
  F(2, ListOf<std::string>, trusted_roots, "TrustedRoots", "key hashes", kBytes)            \
  F(3, ListOf<std::string>, expired_roots, "ExpiredRoots", "their connections may continue", kBytes)
struct PolicyUpdate {
  MESH_MESSAGE(PolicyUpdate, MESH_POLICY_UPDATE_FIELDS)
};
// clang-format on

struct RestartPacket {
  model::RestartMessage message;
  UniqueFd attachment;
};

// As PacketSocket::receive.
[[nodiscard]] Result<std::optional<RestartPacket>> receive_restart_packet(net::PacketSocket& socket);

[[nodiscard]] std::string main_socket_path(const std::string& run_dir);
[[nodiscard]] model::DaemonProcess describe_this_process(std::size_t connections);

}  // namespace mesh::daemon
