// Command levels (model/releases.h) keep servers of two adjacent releases in one cluster: what the older one does not know is
// refused until every server tells that it applies it. Then the leader raises the cluster's level, through the log, for good:
// from there on no server of the older release can take part. Pure; the driver is server/membership/membership_duty.h.
#pragma once

#include <cstdint>

#include "base/result.h"
#include "model/rpc/command.h"
#include "model/identity/token.h"
#include "server/state/state.h"

namespace mesh::server {

// Of the commands that the cluster uses; before it is founded: all that this release has.
[[nodiscard]] std::uint32_t level_in_force(const State& state);

// model::cluster_supports() for a server, whose state has every feature until the cluster is created.
[[nodiscard]] bool cluster_supports(const State& state, std::uint32_t feature);

// Unsupported: a command that some servers may not know yet.
[[nodiscard]] Status check_level(const State& state, const model::Command& command);

// Makes of the command one that every server knows: below level 2 a tree is deleted at once, not in steps.
void lower_to_level(const State& state, model::Command& command);

// Unsupported: a future server, of a release that does not know what the cluster uses. command_level: what it applies; 0: 1.
[[nodiscard]] Status check_joins_level(const State& state, model::JoinKind kind, std::uint32_t command_level);

// Unsupported: the state is of a later release, which other servers or this one ran.
[[nodiscard]] Status check_release(const State& state);

}  // namespace mesh::server
