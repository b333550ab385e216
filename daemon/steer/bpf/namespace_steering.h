// Loads netns.bpf.c for meshd-netns. Blocks.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/os/fd.h"
#include "base/result.h"

namespace mesh::steer {

// Sends the namespace's connections to mesh addresses to `listener`, a socket in that namespace, until the
// last copy of the returned link is closed. Nothing is pinned.
[[nodiscard]] Result<UniqueFd> steer_namespace(const UniqueFd& network_namespace, int listener);

// Refuses connections to mesh addresses that no link from steer_namespace() takes. With `open_ports`, of
// which there may be 255, it also refuses TCP connections from outside the namespace to all other ports.
[[nodiscard]] Result<UniqueFd> guard_namespace(const UniqueFd& network_namespace,
                                               const std::optional<std::vector<std::uint32_t>>& open_ports);

}  // namespace mesh::steer
