// Grant: one service may call another for a time, whatever the intentions say ("break glass"). It is over at `until` by the
// servers' time, which every agent judges by itself; nothing has to be written for that. The row stays as the record of who
// let whom in, until kGrantsMax newer ones have come. Plain value; any thread.
#pragma once

#include "base/schema/message.h"
#include "base/time.h"
#include "model/policy/intention.h"
#include "model/row.h"

namespace mesh::model {

#define MESH_GRANT_FIELDS(F)                                                                                 \
  F(1, std::string, id, "ID", "UUID, chosen by the leader; the rule id of what it allows")                   \
  F(2, std::string, source, "SourceName", "as of an intention")                                              \
  F(3, std::string, destination, "DestinationName", "as of an intention")                                    \
  F(4, std::string, why, "Why", "for people")                                                                \
  F(5, std::string, by, "By", "who made it, as a kernel and the servers know")                               \
  F(6, WallTime, created_at, "CreatedAt", "by the leader's clock")                                           \
  F(7, WallTime, until, "Until", "by the leader's clock")                                                    \
  F(8, std::optional<WallTime>, ended_at, "EndedAt", "somebody ended it sooner", kOmitEmpty)                 \
  F(9, std::string, ended_by, "EndedBy", "who did", kOmitEmpty)                                              \
  F(10, bool, all_nodes, "AllNodes", "node/* is a wildcard; set by the leader", kOmitEmpty)                  \
  MESH_ROW_FIELDS(F)
struct Grant {
  MESH_MESSAGE(Grant, MESH_GRANT_FIELDS)
};

inline constexpr Duration kGrantLifeMin = seconds(1);
inline constexpr Duration kGrantLifeMax = hours(7 * 24);  // for longer there are intentions
inline constexpr std::size_t kGrantWhyBytesMax = 256;
inline constexpr std::size_t kGrantsMax = 256;  // with those that are over

// now: by the servers' clock.
[[nodiscard]] inline bool is_in_force(const Grant& grant, WallTime now) { return !grant.ended_at && now < grant.until; }
// A grant for node/* that release 0.1 stored. It never matches.
[[nodiscard]] inline bool is_inactive(const Grant& grant) { return grant.source == kAnyNode && !grant.all_nodes; }

}  // namespace mesh::model
