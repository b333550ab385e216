// Loads netns.bpf.c for meshd-netns. Blocks.
#pragma once

#include "base/os/fd.h"
#include "base/result.h"

namespace mesh::steer {

// Sends the namespace's connections to mesh addresses to `listener`, a socket in that namespace, until the
// last copy of the returned link is closed. Nothing is pinned. With a negative `listener`, they are refused.
[[nodiscard]] Result<UniqueFd> steer_namespace(const UniqueFd& network_namespace, int listener);

}  // namespace mesh::steer
