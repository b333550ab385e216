// What an agent has observed of the calls to the instances of a drain, and whether that completes the drain.
// Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/schema/message.h"
#include "base/time.h"

namespace mesh::model {

// Callers learn of a drain a moment after the catalog has it.
inline constexpr Duration kDrainQuietPeriod = seconds(2);
// For callers that do not follow drains. They return at their own pace, so a short pause proves nothing.
inline constexpr Duration kLongDrainQuietPeriod = seconds(10);
// An agent records calls only for this long after a request for a drain's state.
inline constexpr Duration kDrainWatchTime = minutes(1);
inline constexpr std::size_t kDrainCallersListedMax = 64;

inline constexpr std::string_view kOutsideCallers = "(outside clients)";
inline constexpr std::string_view kOtherCallers = "(others)";

#define MESH_CALL_KIND_VALUES(E) \
  E(0, Connection, "connection") E(1, Request, "request") E(2, Datagram, "datagram")
MESH_ENUM(CallKind, std::uint8_t, MESH_CALL_KIND_VALUES)

// The next two messages also pass between processes of different releases.
#define MESH_CALLER_ACTIVITY_FIELDS(F)                                                             \
  F(1, std::string, target, "Target", "an instance ID, or with Outside the service of a listener") \
  F(2, bool, outside, "Outside", "the callers are clients of an ingress or gateway of this host")  \
  F(3, CallKind, kind, "Kind", "")                                                                 \
  F(4, std::string, caller, "Caller", "empty if it is unknown")                                    \
  F(5, std::string, node, "Node", "the caller's host")                                             \
  F(6, std::uint64_t, open, "Open", "")                                                            \
  F(7, std::optional<Duration>, idle, "Idle", "since a call last began")
struct CallerActivity {
  MESH_MESSAGE(CallerActivity, MESH_CALLER_ACTIVITY_FIELDS)
};

// Of one proxy worker, in this process or a replaced one.
#define MESH_CALL_ACTIVITY_FIELDS(F)                                                                      \
  F(1, std::optional<Duration>, watched, "Watched", "for how long it has recorded every call that began") \
  F(2, ListOf<CallerActivity>, callers, "Callers", "")                                                    \
  F(3, std::uint64_t, unattributed, "Unattributed", "open connections whose destination is unknown")
struct CallActivity {
  MESH_MESSAGE(CallActivity, MESH_CALL_ACTIVITY_FIELDS)
};

#define MESH_CALL_ACTIVITIES_FIELDS(F) F(1, ListOf<CallActivity>, workers, "Workers", "")
struct CallActivities {
  MESH_MESSAGE(CallActivities, MESH_CALL_ACTIVITIES_FIELDS)
};

#define MESH_DRAIN_CALLER_FIELDS(F)                                                     \
  F(1, std::string, instance, "Instance", "the ID of the instance called")              \
  F(2, std::string, name, "Name", "a service or node/NAME; with Direct, an IP address") \
  F(3, std::string, node, "Node", "the caller's host, if it is known")                  \
  F(4, bool, direct, "Direct", "it bypasses the mesh")                                  \
  F(5, bool, member, "Member", "it belongs to the same service, and is not awaited")    \
  F(6, std::uint64_t, requests, "Requests", "HTTP requests in flight")                  \
  F(7, std::uint64_t, connections, "Connections", "other open connections")             \
  F(8, Duration, idle, "Idle", "since its last call; 0 while one is open")              \
  F(9, bool, active, "Active", "it has called within the quiet period")
struct DrainCaller {
  MESH_MESSAGE(DrainCaller, MESH_DRAIN_CALLER_FIELDS)
};

#define MESH_DRAIN_BLIND_SPOT_FIELDS(F)       \
  F(1, std::string, instance, "Instance", "") \
  F(2, std::string, reason, "Reason", "")
struct DrainBlindSpot {
  MESH_MESSAGE(DrainBlindSpot, MESH_DRAIN_BLIND_SPOT_FIELDS)
};

#define MESH_DRAIN_EVIDENCE_FIELDS(F)                                                               \
  F(1, bool, finished, "Finished", "QuietFor has reached QuietPeriod")                              \
  F(2, Duration, quiet_for, "QuietFor",                                                             \
    "since the drain was published, or an awaited call began or was open")                          \
  F(3, Duration, quiet_period, "QuietPeriod", "")                                                   \
  F(4, ListOf<DrainCaller>, callers, "Callers", "the awaited ones first, and then the most recent") \
  F(5, std::uint64_t, unattributed, "Unattributed",                                                 \
    "connections that a replaced agent process has not described")                                  \
  F(6, ListOf<DrainBlindSpot>, unchecked, "Unchecked",                                              \
    "where the agent cannot see connections that bypass the mesh")
struct DrainEvidence {
  MESH_MESSAGE(DrainEvidence, MESH_DRAIN_EVIDENCE_FIELDS)
};

// Sets `finished` and each caller's `active`. `period` replaces the agent's quiet periods.
void judge_drain(DrainEvidence& evidence, std::optional<Duration> period = std::nullopt);

}  // namespace mesh::model
