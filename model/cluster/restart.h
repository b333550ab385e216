// The messages of a graceful replacement, exchanged by meshctl, the main process, its successor and draining
// processes (docs/internals/formats/restart.md). They cross releases, so fields may be added but never
// changed.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/schema/message.h"
#include "base/time.h"

namespace mesh::model {

inline constexpr std::string_view kMainSocketName = "main.sock";  // in run_dir
inline constexpr Duration kSuccessorStepTimeout = seconds(60);    // for each of Prepare, Load and Start

// clang-format off
#define MESH_RESTART_KIND_VALUES(E)                                                                    \
  E(0, List, "list") E(1, Restart, "restart") E(2, Done, "done") E(3, Failed, "failed")                \
  E(4, Prepare, "prepare") E(5, Prepared, "prepared") E(6, Start, "start") E(7, Serving, "serving")    \
  E(8, Commit, "commit") E(9, Poll, "poll") E(10, Policy, "policy") E(11, Connections, "connections")  \
  E(12, Stop, "stop") E(13, Load, "load") E(14, Loaded, "loaded") E(15, QuotaCounts, "quota-counts")  \
  E(16, Calls, "calls")
MESH_ENUM(RestartKind, std::uint8_t, MESH_RESTART_KIND_VALUES)

#define MESH_DAEMON_PROCESS_FIELDS(F)                                                        \
  F(1, std::int32_t, pid, "PID", "")                                                         \
  F(2, std::string, version, "Version", "")                                                  \
  F(3, std::uint64_t, connections, "Connections", "open proxy connections")                  \
  F(4, Duration, draining_for, "DrainingFor", "time since it was replaced", kOmitEmpty)
struct DaemonProcess {
  MESH_MESSAGE(DaemonProcess, MESH_DAEMON_PROCESS_FIELDS)
};

#define MESH_DAEMON_PROCESSES_FIELDS(F)                                       \
  F(1, DaemonProcess, main, "Main", "the process that accepts connections")   \
  F(2, ListOf<DaemonProcess>, draining, "Draining", "oldest first")
struct DaemonProcesses {
  MESH_MESSAGE(DaemonProcesses, MESH_DAEMON_PROCESSES_FIELDS)
};

#define MESH_RESTART_MESSAGE_FIELDS(F)                                                       \
  F(1, RestartKind, kind, "Kind", "")                                                        \
  F(2, std::string, reason, "Reason", "Failed, Stop", kBytes)                                \
  F(3, DaemonProcess, sender, "Sender", "Serving, Poll")                                     \
  F(4, DaemonProcesses, processes, "Processes", "Done, Policy")                              \
  F(5, Duration, drain_timeout, "DrainTimeout", "Serving: the successor's setting")          \
  F(6, std::uint64_t, policy_version, "PolicyVersion", "Poll, Policy: 0 means none")        \
  F(7, ListOf<std::string>, services, "Services", "Poll: services in use, to be loaded") \
  F(8, bool, reads_policy_log, "ReadsPolicyLog", "Prepared: false in release 0.2.0") \
  F(9, bool, wants_calls, "WantsCalls", "Policy: a drain is being watched")
struct RestartMessage {
  MESH_MESSAGE(RestartMessage, MESH_RESTART_MESSAGE_FIELDS)
};
// clang-format on

// A long reason is truncated so that the message fits in one packet.
[[nodiscard]] RestartMessage restart_message(RestartKind kind, std::string_view reason = {});

}  // namespace mesh::model
