// The maps of capture_hosts.bpf.h. Blocks; one thread at a time.
#pragma once

#include <string>

#include "agent/capture/registered.h"
#include "daemon/steer/trouble.h"

namespace mesh::steer {

// Every IP address that has a captured TCP port, with its ranges, if any.
using CapturedHosts = agent::RangesByHost;

// Replaces the content of the maps that are pinned in the folder.
[[nodiscard]] Trouble put_captured_hosts(const std::string& folder, const CapturedHosts& hosts);

}  // namespace mesh::steer
