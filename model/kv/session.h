// A session: what somebody who runs on a node holds locks of the key-value store by. It ends with its node, with any of its
// checks, when its time runs out, or by request; its locks are released then, or their keys deleted. JSON is Consul's.
// Plain values; any thread.
#pragma once

#include "base/schema/message.h"
#include "model/ids.h"
#include "model/row.h"

namespace mesh::model {

// What becomes of the keys that it holds when it ends.
#define MESH_SESSION_BEHAVIOR_VALUES(E) E(0, Release, "release") E(1, Delete, "delete")
MESH_ENUM(SessionBehavior, std::uint8_t, MESH_SESSION_BEHAVIOR_VALUES)

#define MESH_SESSION_CHECK_FIELDS(F) F(1, std::string, id, "ID", "a check of a service on the node")
struct SessionCheck {
  MESH_MESSAGE(SessionCheck, MESH_SESSION_CHECK_FIELDS)
};

#define MESH_SESSION_FIELDS(F)                                                                               \
  F(1, std::string, id, "ID", "UUID, drawn by the leader")                                                   \
  F(2, std::string, name, "Name", "for people")                                                              \
  F(3, NodeId, node_id, "NodeID", "that it belongs to", kHidden)                                             \
  F(4, std::string, node, "Node", "in a request name or id of that node, in an answer its name; empty in a row") \
  F(5, std::int64_t, lock_delay, "LockDelay", "nanoseconds: as Consul's clients read it")                    \
  F(6, SessionBehavior, behavior, "Behavior", "")                                                            \
  F(7, std::string, ttl, "TTL", "a duration; empty: it needs no renewal")                                    \
  F(8, ListOf<std::string>, node_checks, "NodeChecks", "ids of checks on the node")                          \
  F(9, ListOf<SessionCheck>, service_checks, "ServiceChecks", "further checks there", kEmptyNull)            \
  MESH_ROW_FIELDS(F)
struct Session {
  MESH_MESSAGE(Session, MESH_SESSION_FIELDS)
};

// A key that was held by a session when that ended, and that nobody may lock before the leader says so: who held it may not
// know yet.
#define MESH_LOCK_DELAY_FIELDS(F)                                                                            \
  F(1, std::string, key, "Key", "", kBytes)                                                                  \
  F(2, Duration, delay, "Delay", "")                                                                         \
  MESH_ROW_FIELDS(F)
struct LockDelay {
  MESH_MESSAGE(LockDelay, MESH_LOCK_DELAY_FIELDS)
};

inline constexpr Duration kSessionTtlMin = seconds(10);
inline constexpr Duration kSessionTtlMax = hours(24);
inline constexpr Duration kLockDelayDefault = seconds(15);
inline constexpr Duration kLockDelayMax = seconds(60);  // a longer one is cut
inline constexpr std::size_t kSessionNameMax = 512;     // bytes
inline constexpr std::size_t kSessionChecksMax = 64;

// Zero: it needs no renewal. So does what is no duration, which no leader proposes.
[[nodiscard]] Duration ttl_of(const Session& session);
// The checks that it ends with, of both lists.
[[nodiscard]] std::vector<std::string> check_ids(const Session& session);

}  // namespace mesh::model
