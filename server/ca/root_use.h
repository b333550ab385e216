// Who lives by which root: from the certificates that were signed and may still be in use. Pure.
#pragma once

#include <string>
#include <vector>

#include "base/time.h"
#include "model/rpc/protocol.h"
#include "server/state/state.h"

namespace mesh::server {

// Of a node, and of each service on it, the newest certificate counts: agents take that. Reads all that are valid at `now`, seven for
// each subject.
[[nodiscard]] model::CaResponse root_use(const State& state, WallTime now);

// Members that would not take up another root by themselves within the time that the present one stays trusted, as far as can be seen from
// here: each with the reason. In order of name.
[[nodiscard]] std::vector<model::RootRisk> root_risks(const State& state, WallTime now);

// The names of servers whose own certificate is not of the root that signs.
[[nodiscard]] std::vector<std::string> servers_behind(const State& state, WallTime now);

}  // namespace mesh::server
