// The parts of a configuration entry's write that depend on the writer, whom the state machine does not know.
// No I/O; for the leader.
#pragma once

#include "model/acl/rights.h"
#include "model/rpc/command.h"
#include "server/state/state.h"

namespace mesh::server {

// Sets Force if only other teams' references would block the write. Makes a delegated write conditional,
// because its permission depends on the stored route. REQUIRES a valid, permitted command; ignores other
// kinds.
void prepare_entry_write(const State& state, const model::Rights& writer, model::Command& command);

}  // namespace mesh::server
