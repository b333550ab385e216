// The responses of /v1/mesh/protect, /v1/mesh/protect/verify and /v1/mesh/protection. A plan changes nothing:
// the client sends its request, with its own token. Plain values; any thread.
#pragma once

#include "model/plan/intention_requests.h"
#include "model/policy/protection.h"
#include "model/telemetry/caller_record.h"

namespace mesh::model {

// What must happen before a caller survives the protection. `protect` adds the rule; the rest is for the
// operator.
// clang-format off
#define MESH_CALLER_NEED_VALUES(E)                                                                  \
  E(0, Nothing, "nothing") E(1, Rule, "rule") E(2, Restart, "restart") E(3, Capture, "capture")     \
  E(4, Adopt, "adopt") E(5, Exception, "exception") E(6, Identify, "identify")
// clang-format on
MESH_ENUM(CallerNeed, std::uint8_t, MESH_CALLER_NEED_VALUES)

#define MESH_PLANNED_CALLER_FIELDS(F)                                                           \
  F(1, std::string, name, "Name", "for display: the service, the unit and host, or an address") \
  F(2, std::string, source, "Source", "a service, or node/NAME", kOmitEmpty)                    \
  F(3, std::string, node, "Node", "", kOmitEmpty)                                               \
  F(4, std::string, unit, "Unit", "", kOmitEmpty)                                               \
  F(5, std::string, address, "Address", "", kOmitEmpty)                                         \
  F(6, bool, direct, "Direct", "its connections bypass the mesh")                               \
  F(7, WallTime, last_seen, "LastSeen", "")                                                     \
  F(8, std::uint64_t, count, "Count", "")                                                       \
  F(9, std::uint32_t, open, "Open", "direct connections that are open now", kOmitEmpty)         \
  F(10, CallerNeed, need, "Need", "")                                                           \
  F(11, std::string, advice, "Advice", "what to do about it", kOmitEmpty)
struct PlannedCaller {
  MESH_MESSAGE(PlannedCaller, MESH_PLANNED_CALLER_FIELDS)
};

#define MESH_PLANNED_CHANGE_FIELDS(F) F(1, std::string, summary, "Summary", "such as: allow web -> db")
struct PlannedChange {
  MESH_MESSAGE(PlannedChange, MESH_PLANNED_CHANGE_FIELDS)
};

#define MESH_SERVICE_PLAN_FIELDS(F)                                                                   \
  F(1, std::string, service, "Service", "")                                                           \
  F(2, ProtectionStage, stage, "Stage", "the stored one")                                             \
  F(3, ProtectionStage, next, "Next", "after the changes")                                            \
  F(4, bool, is_public, "Public", "its ports stay open", kOmitEmpty)                                  \
  F(5, ListOf<std::string>, except, "Except", "networks that may still connect directly", kOmitEmpty) \
  F(6, WallTime, since, "Since", "direct callers are known from then on", kOmitEmpty)                 \
  F(7, ListOf<PlannedCaller>, callers, "Callers", "")                                                 \
  F(8, ListOf<HostPorts>, hosts, "Hosts", "")                                                         \
  F(9, ListOf<std::string>, gaps, "Gaps", "what the list of callers may lack")                        \
  F(10, ListOf<std::string>, blockers, "Blockers", "why the changes are withheld")                    \
  F(11, ListOf<std::string>, notes, "Notes", "")                                                      \
  F(12, ListOf<PlannedChange>, changes, "Changes", "")                                                \
  F(13, ListOf<std::string>, pending, "Pending",                                                      \
    "hosts that do not apply the stored stage yet, with the reason")                                  \
  F(14, std::string, denied, "Denied", "why the caller cannot make the changes", kOmitEmpty)          \
  F(15, Duration, observed, "Observed", "the time since then; 0 while a host is pending")             \
  F(16, std::optional<PlannedRequest>, request, "Request", "makes all the changes", kOmitEmpty)
struct ServicePlan {
  MESH_MESSAGE(ServicePlan, MESH_SERVICE_PLAN_FIELDS)
};

#define MESH_PROBE_RESULT_VALUES(E) \
  E(0, Unknown, "unknown") E(1, Refused, "refused") E(2, Accepted, "accepted")
MESH_ENUM(ProbeResult, std::uint8_t, MESH_PROBE_RESULT_VALUES)

#define MESH_PORT_PROBE_FIELDS(F)                                   \
  F(1, std::string, node, "Node", "of the instance")                \
  F(2, std::string, address, "Address", "with the port")            \
  F(3, std::string, from, "From", "the host that tried to connect") \
  F(4, ProbeResult, result, "Result", "")                           \
  F(5, std::string, why, "Why", "the result is unknown", kOmitEmpty)
struct PortProbe {
  MESH_MESSAGE(PortProbe, MESH_PORT_PROBE_FIELDS)
};

#define MESH_PORT_PROBES_FIELDS(F)                     \
  F(1, ListOf<PortProbe>, probes, "Probes", "")        \
  F(2, ListOf<std::string>, other_nodes, "OtherNodes", \
    "hosts from which to try those that this one could not")
struct PortProbes {
  MESH_MESSAGE(PortProbes, MESH_PORT_PROBES_FIELDS)
};

// A service is protected if callers without an intention are denied, and every host reports closed ports. It
// does not matter whether `meshctl protect` or the hosts' files closed them.
#define MESH_SERVICE_PROTECTION_FIELDS(F)                                      \
  F(1, std::string, service, "Service", "")                                    \
  F(2, ProtectionStage, state, "State", "")                                    \
  F(3, bool, is_public, "Public", "its ports stay open by choice", kOmitEmpty) \
  F(4, std::string, detail, "Detail", "why it is not protected, or the exceptions", kOmitEmpty)
struct ServiceProtection {
  MESH_MESSAGE(ServiceProtection, MESH_SERVICE_PROTECTION_FIELDS)
};

#define MESH_PROTECTION_LIST_FIELDS(F) \
  F(1, ListOf<ServiceProtection>, services, "Services", "those that have a port")
struct ProtectionList {
  MESH_MESSAGE(ProtectionList, MESH_PROTECTION_LIST_FIELDS)
};

}  // namespace mesh::model
