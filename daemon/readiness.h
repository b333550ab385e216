// Decides whether this host is ready to use the mesh, for `meshctl wait`. Agent loop.
#pragma once

#include "agent/view.h"
#include "base/result.h"
#include "base/time.h"

namespace mesh::daemon {

class AgentServices;

// A host can run without meshd-steer, so the helper is awaited only this long after startup.
inline constexpr Duration kSteeringWait = seconds(10);

// Returns Unavailable with the first unmet condition. The message contains no names, because the route needs
// no token. `mesh` is null if the agent has no proxy. `reached` is false until gossip from another host
// arrives.
[[nodiscard]] Status check_ready(const agent::AgentView& view, const AgentServices* mesh, bool reached,
                                 Duration uptime);

}  // namespace mesh::daemon
