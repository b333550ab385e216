// Health checks: how one is done (CheckDefinition, runs on the agent) and what came out (Check, a row of the catalog).
// JSON is Consul's. Plain values; any thread.
#pragma once

#include <string_view>

#include "base/schema/message.h"
#include "model/ids.h"
#include "model/service/owner.h"
#include "model/row.h"

namespace mesh::model {

// Worst first, so the status of several checks is their minimum. 0 is what a check has before its first result.
#define MESH_CHECK_STATUS_VALUES(E) E(0, Critical, "critical") E(1, Warning, "warning") E(2, Passing, "passing")
MESH_ENUM(CheckStatus, std::uint8_t, MESH_CHECK_STATUS_VALUES)

#define MESH_TEXT_LIST_FIELDS(F) F(1, ListOf<std::string>, values, "Values", "in order", kBare)
// The values of one HTTP header; in JSON a plain list.
struct TextList {
  MESH_MESSAGE(TextList, MESH_TEXT_LIST_FIELDS)
};

// A check that fails so often is held critical until it has passed for a while (agent/checks/status.h). Zero: the default.
#define MESH_FLAP_FIELDS(F)                                                                    \
  F(1, bool, off, "Off", "never held", kOmitEmpty)                                             \
  F(2, std::uint32_t, falls, "Falls", "times that it becomes critical; default 4", kOmitEmpty) \
  F(3, Duration, within, "Within", "in this time; default 30 intervals", kOmitEmpty)           \
  F(4, Duration, hold, "Hold", "without a failure, until it counts again; default 6 intervals", kOmitEmpty)
struct Flap {
  MESH_MESSAGE(Flap, MESH_FLAP_FIELDS)
};

// Exactly one kind is set (check_type, check_definition_fault). Zero durations and counts mean the default.
#define MESH_CHECK_DEFINITION_FIELDS(F)                                                                      \
  F(1, std::string, check_id, "CheckID|ID", "default: service:ID, with several checks service:ID:N", kOmitEmpty) \
  F(2, std::string, name, "Name", "default: made from the service's name", kOmitEmpty)                       \
  F(3, std::string, notes, "Notes", "for people", kOmitEmpty)                                                \
  F(4, std::string, service_id, "ServiceID", "instance that it belongs to; empty: the node", kOmitEmpty)     \
  F(5, std::optional<CheckStatus>, status, "Status", "before the first result; default critical")            \
  F(6, std::string, http, "HTTP", "URL; 2xx passing, 429 warning, else critical", kOmitEmpty)                \
  F(7, std::string, method, "Method", "default GET", kOmitEmpty)                                             \
  F(8, MapOf<TextList>, header, "Header", "sent with the request", kOmitEmpty)                               \
  F(9, std::string, body, "Body", "sent with the request", kOmitEmpty)                                       \
  F(10, bool, disable_redirects, "DisableRedirects", "a redirect is the result", kOmitEmpty)                 \
  F(11, std::string, tls_server_name, "TLSServerName", "expected in the certificate", kOmitEmpty)            \
  F(12, bool, tls_skip_verify, "TLSSkipVerify", "accept any certificate", kOmitEmpty)                        \
  F(13, std::string, tcp, "TCP", "host:port; passing if it connects", kOmitEmpty)                            \
  F(14, Duration, ttl, "TTL", "critical unless the service reports within this time", kOmitEmpty)            \
  F(15, Duration, interval, "Interval", "between two runs; default 10s", kOmitEmpty)                         \
  F(16, Duration, timeout, "Timeout", "of one run; default 10s, 30s for scripts", kOmitEmpty)                \
  F(17, std::uint32_t, success_before_passing, "SuccessBeforePassing", "in a row; default 1", kOmitEmpty)    \
  F(18, std::uint32_t, failures_before_warning, "FailuresBeforeWarning", "in a row; default as critical", kOmitEmpty) \
  F(19, std::uint32_t, failures_before_critical, "FailuresBeforeCritical", "in a row; default 1", kOmitEmpty) \
  F(20, Duration, deregister_after, "DeregisterCriticalServiceAfter", "critical for so long: gone; 0: never", kOmitEmpty) \
  F(21, std::string, grpc, "GRPC", "host:port, or host:port/SERVICE; passing if that says that it serves", kOmitEmpty) \
  F(22, bool, grpc_use_tls, "GRPCUseTLS", "", kOmitEmpty)                                                    \
  F(23, bool, tcp_use_tls, "TCPUseTLS", "passing if a handshake is done, too", kOmitEmpty)                   \
  F(24, std::string, udp, "UDP", "host:port; passing unless a datagram is refused", kOmitEmpty)              \
  F(25, std::string, h2ping, "H2PING", "host:port; passing if a PING of HTTP/2 is answered", kOmitEmpty)     \
  F(26, std::optional<bool>, h2ping_use_tls, "H2PingUseTLS", "default true")                                 \
  F(27, ListOf<std::string>, args, "Args|ScriptArgs", "a program; exit status 0 passing, 1 warning, else critical", kOmitEmpty) \
  F(28, std::string, container, "DockerContainerID", "in which that program runs", kOmitEmpty)               \
  F(29, std::string, os_service, "OSService", "a unit of systemd; passing while it is active", kOmitEmpty)   \
  F(30, std::string, alias_service, "AliasService", "id of an instance: as healthy as that one", kOmitEmpty) \
  F(31, std::string, alias_node, "AliasNode", "of that instance, or alone; default: this node", kOmitEmpty)  \
  F(32, Flap, flap, "Flap", "of a service's check that the agent runs", kOmitEmpty)                  \
  F(33, std::string, listener, "Listener", "IP:port, udp://IP:port or Unix socket; passing while a process listens; makes no connection", kOmitEmpty | kFilesOnly) \
  F(34, std::string, socket_path, "SocketPath", "Unix socket that an http, tcp, grpc or h2ping check connects to instead", kOmitEmpty | kFilesOnly)

struct CheckDefinition {
  MESH_MESSAGE(CheckDefinition, MESH_CHECK_DEFINITION_FIELDS)
};

inline constexpr Duration kCheckIntervalDefault = seconds(10);
inline constexpr Duration kCheckTimeoutDefault = seconds(10);
inline constexpr Duration kScriptTimeoutDefault = seconds(30);
inline constexpr std::uint32_t kFlapFallsMax = 64;
inline constexpr Duration kCheckIntervalMin = milliseconds(100);     // shorter ones are refused
inline constexpr Duration kDeregisterAfterMin = minutes(1);           // Consul's; applies to the API and to Consul's files
inline constexpr std::size_t kCheckIdMax = 512;                       // bytes
inline constexpr std::size_t kCheckOutputMax = std::size_t{4} << 10;  // bytes kept of a check's output

// "http", "tcp", "grpc", "ttl", "udp", "h2ping", "script", "docker", "os_service", "listener" or "alias"; "" if none is set. Consul's field Type.
[[nodiscard]] std::string_view check_type(const CheckDefinition& definition);
[[nodiscard]] inline Duration interval_of(const CheckDefinition& definition) { return definition.interval == Duration{} ? kCheckIntervalDefault : definition.interval; }

// Whose checks may run programs: nobody's, those of the configuration, or also those registered through the API.
#define MESH_SCRIPT_CHECKS_VALUES(E) E(0, Off, "off") E(1, Local, "local") E(2, All, "all")
MESH_ENUM(ScriptChecks, std::uint8_t, MESH_SCRIPT_CHECKS_VALUES)

inline constexpr std::size_t kUnixBindBytesMax = 107;  // sun_path with its end

// ADDRESS:PORT, with brackets around IPv6.
[[nodiscard]] bool is_socket_address(std::string_view text);
// Why this is not the path of a Unix socket, starting with the quoted value; empty if it is one.
[[nodiscard]] std::string socket_path_fault(std::string_view path);

// What is wrong with it, in words that name the fields; empty: nothing.
[[nodiscard]] std::string check_definition_fault(const CheckDefinition& definition);

// JSON is Consul's HealthCheck; who composes an answer adds Node (the name) and ServiceTags.
#define MESH_CHECK_FIELDS(F)                                                                                 \
  F(1, NodeId, node_id, "NodeID", "where it runs", kHidden)                                                  \
  F(2, std::string, check_id, "CheckID", "unique on its node")                                               \
  F(3, std::string, name, "Name", "for people")                                                              \
  F(4, CheckStatus, status, "Status", "")                                                                    \
  F(5, std::string, notes, "Notes", "for people")                                                            \
  F(6, std::string, output, "Output", "of the last run, cut to a limit")                                     \
  F(7, std::string, service_id, "ServiceID", "empty: the check is the node's")                               \
  F(8, std::string, service_name, "ServiceName", "of that instance")                                         \
  F(9, std::string, type, "Type", "check_type, or maintenance; empty: set from outside")                     \
  F(10, Duration, interval, "Interval", "between two runs", kOmitEmpty)                                      \
  F(11, Duration, timeout, "Timeout", "of one run", kOmitEmpty)                                              \
  F(12, Boxed<CheckDefinition>, definition, "Definition", "for checks that another program runs")            \
  F(13, Owner, owner, "Owner", "", kOutput)                                                                  \
  MESH_ROW_FIELDS(F)

struct Check {
  MESH_MESSAGE(Check, MESH_CHECK_FIELDS)
  [[nodiscard]] CheckKey key() const { return {node_id, check_id}; }
  [[nodiscard]] bool is_maintenance() const { return type == "maintenance"; }
};

// The check that gossip membership drives; its id is what Consul's clients expect.
inline constexpr std::string_view kSerfHealth = "serfHealth";
// Its output after a graceful leave. Any other failure of that check is silence.
inline constexpr std::string_view kAgentStoppedOutput = "Agent was stopped";

}  // namespace mesh::model
