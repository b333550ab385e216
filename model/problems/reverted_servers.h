// What agents, the leader and the CLI report when the servers have lost committed changes, as after a revert
// to a VM snapshot. Constants only.
#pragma once

#include <string_view>

#include "base/result.h"

namespace mesh::model {

// Ends the watch of an agent that is ahead of the servers, once a quorum has confirmed their index.
inline constexpr Code kServersRevertedCode = Code::Precondition;

// The problem is critical while a host rejects the servers' catalog, and a warning afterwards.
inline constexpr std::string_view kRevertedProblemId = "cluster/reverted";
inline constexpr std::string_view kRevertedTitle = "The servers were reverted to an older copy of their data";
inline constexpr std::string_view kRevertedFix =
    "repeat the lost changes now, starting with denials, because agents adopt the servers' state once its "
    "index passes theirs; to have them adopt it immediately, stop all servers, run 'meshctl cluster recover' "
    "on one, start it and join any others again";

}  // namespace mesh::model
