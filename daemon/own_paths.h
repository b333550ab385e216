// The files, sockets and directories of this host's daemons. API clients may not bind sockets there.
#pragma once

#include "base/os/reserved_paths.h"
#include "model/config/config.h"

namespace mesh::daemon {

[[nodiscard]] ReservedPaths own_paths(const model::Config& config);

}  // namespace mesh::daemon
